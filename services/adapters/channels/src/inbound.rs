//! Identifies a message's sender, and selects its command. Success means that the provider may forget the message.

use std::sync::Arc;

use contracts::problem::{Code, Problem};
use serde_json::Value;

use crate::{
    channel::{Channel, MESSAGES_PER_SENDER_MAX, PostError},
    intent::{Selection, Sender},
    providers::{Message, Received, Reply, telegram, text_at, unix_seconds},
    server_paths::without_directories,
    settings::Kind,
};

/// The sender of an older command has probably done it in another way.
const AGE_SECONDS_MAX: u64 = 60 * 60;

const SUSPENDED: &str = "an edit of the project file removes its command";

impl Channel {
    /// Returns the body of the response.
    pub(crate) async fn accept(self: &Arc<Self>, received: Received) -> Result<String, Problem> {
        let messages = match received {
            Received::Challenge(response) => return Ok(response),
            Received::Click(payload) => {
                return self.relay_click(&payload).await.map(|()| String::new());
            }
            Received::Messages(messages) => messages,
        };
        // One sender's failure must not delay the others in the same request.
        let mut result = Ok(());
        for message in &messages {
            let accepted = if self.settings.is_webhook() {
                self.accept_event(message).await
            } else {
                self.accept_message(message).await
            };
            result = result.and(accepted);
        }
        result.map(|()| String::new())
    }

    async fn accept_message(self: &Arc<Self>, message: &Message) -> Result<(), Problem> {
        let id = &message.sender;
        if let Some(reason) = message.unusable {
            self.record_denial(message, reason).await;
            return Ok(());
        }
        let is_addressed = self.is_addressed(message).await?;
        if is_addressed == Some(false) {
            return Ok(());
        }
        let (sender, rate) = match (self.settings.users.get(id), &self.settings.guest) {
            (Some(user), _) => (Sender::User(user), &self.users),
            (None, Some(guest)) => (Sender::Guest(guest), &self.strangers),
            (None, None) => {
                self.record_denial(message, "the sender is not in `users`")
                    .await;
                let text = format!(
                    "Denied: your account is not linked to a user. Send your ID, {id}, to the operator."
                );
                self.respond(message, id, text);
                return Ok(());
            }
        };
        let key = format!("{}/{}/{id}", self.api.workspace, self.name);
        if !rate.admit_shared(&key, self.rates.as_ref()).await {
            self.record_denial(message, "the sender has exceeded the rate limit")
                .await;
            let text = format!(
                "Denied: the limit is {MESSAGES_PER_SENDER_MAX} messages a minute. Send this and any later ones again in a minute."
            );
            self.respond(message, id, text);
            return Ok(());
        }
        let is_guest = matches!(sender, Sender::Guest(_));
        let selection = self.select(message, is_guest);
        let wants_help = message.text.is_empty() || message.text.eq_ignore_ascii_case("help");
        if is_addressed.is_none() || (selection.is_none() && (is_guest || wants_help)) {
            self.respond(message, &message.id, self.help(is_guest));
            return Ok(());
        }
        if selection.as_ref().is_some_and(|it| it.command.is_suspended) {
            self.record_denial(message, SUSPENDED).await;
            let text = "Denied: this command is no longer available.";
            self.respond(message, &message.id, text.to_owned());
            return Ok(());
        }
        if message
            .sent_at
            .is_some_and(|it| unix_seconds().saturating_sub(it) > AGE_SECONDS_MAX)
        {
            return self.deny_late(message).await;
        }
        match self.submit(message, sender, selection).await {
            Err(problem) if problem.status < 500 && problem.status != 429 => {
                self.record_denial(message, &problem.detail).await;
                let reason = if message.is_public || is_guest {
                    "contact the operator".to_owned()
                } else {
                    without_directories(&problem.detail)
                };
                self.respond(message, &message.id, format!("Denied: {reason}."));
                Ok(())
            }
            submitted => submitted,
        }
    }

    /// Returns whether a command in a group is meant for this bot, or `None` if the provider does not state the bot's name.
    async fn is_addressed(&self, message: &Message) -> Result<Option<bool>, Problem> {
        let Some((addressee, client)) = message.addressee.as_ref().zip(self.client.as_ref()) else {
            return Ok(Some(true));
        };
        let own = self.own_name.get_or_try_init(|| async {
            let request = telegram::request_own_name(client, &self.settings);
            let body = self.send(request).await?;
            let name = text_at(&body, telegram::OWN_NAME).map(str::to_owned);
            name.ok_or_else(|| PostError::Rejected("the response has no name".to_owned()))
        });
        match own.await {
            Ok(own) => Ok(Some(own.eq_ignore_ascii_case(addressee))),
            Err(error @ PostError::Rejected(_)) => {
                self.warn(&format!("cannot get the bot's name: {error}"));
                Ok(None)
            }
            Err(error) => {
                let detail = format!("cannot get the bot's name: {error}");
                Err(Problem::new(Code::ServiceUnavailable, detail))
            }
        }
    }

    async fn deny_late(self: &Arc<Self>, message: &Message) -> Result<(), Problem> {
        if !self.was_submitted(message).await? {
            self.record_denial(message, "it is more than an hour old")
                .await;
            let text = "Not run: your message took more than an hour to arrive. Send it again if you still need it.";
            self.respond(message, &message.id, text.to_owned());
        }
        Ok(())
    }

    async fn accept_event(&self, event: &Message) -> Result<(), Problem> {
        let Some(selection) = self.select(event, false) else {
            let reason = format!("the type `{:.100}` matches no command", event.text);
            self.record_once(event, "an event", &reason).await;
            return Ok(());
        };
        if selection.command.is_suspended {
            // The sender must keep the event, because the edit can be reverted.
            self.record_once(event, "an event", SUSPENDED).await;
            return Err(Problem::new(Code::ServiceUnavailable, SUSPENDED));
        }
        let accepted = match &selection.command.signal {
            Some(name) => self.signal(event, name, &selection).await,
            None => self.submit(event, Sender::System, Some(selection)).await,
        };
        if let Err(problem) = &accepted
            && problem.status < 500
            && problem.status != 429
        {
            self.record_denial(event, &problem.detail).await;
        }
        accepted
    }

    /// A quotation can fill a placeholder, as untrusted content, but cannot begin a command.
    fn select<'a>(&'a self, message: &'a Message, is_guest: bool) -> Option<Selection<'a>> {
        let first_word = message.text.split_whitespace().next();
        let written =
            (first_word == message.written.split_whitespace().next()).then_some(&message.written);
        let readings = [written, Some(&message.text), message.alternative.as_ref()];
        for text in readings.into_iter().flatten().map(|it| it.trim()) {
            for (command, pattern) in self.settings.commands.iter().zip(&self.patterns) {
                if (command.guests || !is_guest)
                    && let Some(placeholders) = pattern.read(text)
                {
                    return Some(Selection {
                        command,
                        text,
                        placeholders,
                    });
                }
            }
        }
        None
    }

    pub(crate) fn help(&self, is_guest: bool) -> String {
        let allowed = self
            .settings
            .commands
            .iter()
            .filter(|it| !it.is_suspended && (it.guests || !is_guest));
        let prefix = if matches!(self.settings.kind, Kind::GitHub | Kind::Telegram) {
            format!("/{} ", self.name)
        } else {
            String::new()
        };
        let patterns: Vec<_> = allowed
            .map(|it| format!("{prefix}{}", it.pattern))
            .collect();
        if patterns.is_empty() {
            return "Describe your request in your own words.".to_owned();
        }
        format!("Commands:\n{}", patterns.join("\n"))
    }

    /// Responds to a message that was not submitted, at most once a minute for each `key`. A stranger cannot make the
    /// channel post in public.
    fn respond(self: &Arc<Self>, message: &Message, key: &str, text: String) {
        let is_stranger = !self.settings.users.contains_key(&message.sender);
        if (message.is_public && is_stranger) || !self.notices.admit(key) {
            return;
        }
        let channel = Arc::clone(self);
        let thread = message.thread.clone();
        let reply = Reply {
            id: message.id.clone(),
            text,
            link: None,
            data: Value::Null,
        };
        tokio::spawn(async move {
            if let Err(error) = channel.post(&thread, &reply).await {
                channel.warn(&format!("cannot respond to a message: {error}"));
            }
        });
    }
}
