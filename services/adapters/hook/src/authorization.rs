//! Decides one tool call: classifies it, requests permission, and obtains the user's confirmation where policy accepts
//! one. While the control plane is unreachable, it can allow inspection instead.

use client::{failure::Failure, secrets::random_secret};
use contracts::{
    confirmation::{Confirmation, ConfirmationMethod, PREFIX_CHARS_MAX},
    facts::value_digest,
    operations::call::{AuthorizeInput, AuthorizeOutput, CallDecision, WAIT_MS_MAX},
    step_error::StepError,
    wording::sanitize_text,
};
use shell::effect::Classification;
use tokio::time::Instant;

use super::{
    answer::{Answer, NO_WORKAROUND, TASK_ENDED},
    classify::{self, Surroundings},
    confirmations::{self, Confirmations, WaitingCall},
    delivery::{self, Remainder},
    event::{Outcome, ToolCall},
    gate::Gate,
    governed, offline,
    outbox::Message,
    paths, plane,
    session::{OpenPrompt, RunningCall, SessionTask},
    tools::{Action, Mapping},
};

pub struct Authorization<'a> {
    gate: &'a Gate<'a>,
    call: &'a ToolCall,
    record: governed::Record,
    confirmations: Confirmations,
    action: Action,
    classification: Classification,
    /// The administrator's command definitions that the call was classified with.
    commands: Option<String>,
}

/// A request for permission and its latest response.
struct Exchange {
    task: SessionTask,
    input: AuthorizeInput,
    output: AuthorizeOutput,
}

impl<'a> Authorization<'a> {
    pub async fn new(gate: &'a Gate<'a>, call: &'a ToolCall) -> Result<Self, Failure> {
        let record = Box::pin(governed::Record::of(gate, &call.tool)).await;
        Self::classified(gate, call, record, gate.plane.settings().commands)
    }

    fn classified(
        gate: &'a Gate<'a>,
        call: &'a ToolCall,
        record: governed::Record,
        commands: Option<String>,
    ) -> Result<Self, Failure> {
        let renamed = ToolCall {
            id: call.id.clone(),
            tool: record.name().to_owned(),
            input: call.input.clone(),
        };
        let mapping = Mapping {
            event: gate.event,
            call: &renamed,
            project: &gate.project,
            home: gate.global.home(),
        };
        let mut action = mapping.to_action();
        let surroundings = Surroundings {
            project: &gate.project,
            other_roots: &gate.event.other_roots,
            home: gate.global.home(),
            protected: paths::protected(gate.global)?,
            commands: commands.as_deref(),
        };
        let classification = classify::annotate(action.name, &mut action.inputs, &surroundings);
        record.pass_on(&mut action, &classification);
        Ok(Self {
            gate,
            call,
            record,
            confirmations: Confirmations::new(gate.global)?,
            action,
            classification,
            commands,
        })
    }

    pub async fn decide(mut self) -> Result<Answer, Failure> {
        let gate = self.gate;
        let digest = value_digest(&self.action.inputs);
        if self.call.tool == "apply_patch" && gate.files.take_handover(digest, &self.call.id) {
            return Ok(Answer::Continue);
        }
        if gate.plane.was_just_unreachable() && self.is_offline_inspection() {
            return self.run_offline();
        }
        let mut exchange = match self.begin().await {
            Ok(Ok(exchange)) => exchange,
            Ok(Err(denial)) => return Ok(denial),
            Err(failure) if plane::is_unreachable(&failure) && self.is_offline_inspection() => {
                return self.run_offline();
            }
            Err(failure) if plane::is_unreachable(&failure) => {
                return Err(offline::blocked(&gate.plane.settings(), &failure));
            }
            Err(failure) => return Err(failure),
        };
        loop {
            let commands = exchange
                .output
                .hook
                .as_ref()
                .and_then(|it| it.commands.clone());
            if commands != self.commands {
                let current = Self::classified(gate, self.call, self.record.clone(), commands)?;
                let is_stale = current.action.inputs != self.action.inputs;
                self = current;
                if is_stale {
                    self.abandon(&exchange).await?;
                    exchange = self.request(exchange.task).await?;
                    continue;
                }
            }
            let left = gate.wait_until.saturating_duration_since(Instant::now());
            if exchange.output.decision != CallDecision::Pending || left.is_zero() {
                return self.conclude(exchange).await;
            }
            let left_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
            exchange.input.wait_ms = Some(left_ms.clamp(1, WAIT_MS_MAX));
            exchange.input.execution_id = Some(exchange.output.execution_id);
            exchange.output = match gate.plane.authorize(&exchange.task, &exchange.input).await {
                Err(failure) if delivery::has_task_ended(&failure) => return self.end_session(),
                result => result?,
            };
        }
    }

    /// Delivers the session's earlier messages, which the decision can depend on, and makes the first request.
    async fn begin(&self) -> Result<Result<Exchange, Answer>, Failure> {
        let delivery = self.gate.delivery();
        if delivery.send_own(self.gate.wait_until).await? == Remainder::Backlog {
            let reason = "The call was not run: earlier calls of this session are still being recorded. Repeat it.";
            return Ok(Err(Answer::Deny(reason.to_owned())));
        }
        match self.request(delivery.task("").await?).await {
            Err(failure) if delivery::has_task_ended(&failure) => self.end_session().map(Err),
            result => result.map(Ok),
        }
    }

    /// A new task would forget what the model has read, so the session cannot continue.
    fn end_session(&self) -> Result<Answer, Failure> {
        self.gate.files.mark_ended()?;
        // The cause can be a revoked credential, which other sessions share.
        self.gate.plane.suspend_offline_calls()?;
        Ok(Answer::Deny(TASK_ENDED.to_owned()))
    }

    /// Requests permission without waiting, so that an outage or changed command definitions are noticed at once.
    async fn request(&self, task: SessionTask) -> Result<Exchange, Failure> {
        let mut input =
            plane::authorize_input(self.action.name, &self.action.inputs, random_secret())?;
        input.confirmation = Some(self.confirmation());
        let output = match self.gate.plane.authorize(&task, &input).await {
            // An older control plane has no confirmations, and requires an approval instead.
            Err(failure) if plane::rejects_field(&failure, "/confirmation") => {
                input.confirmation = None;
                self.gate.plane.authorize(&task, &input).await?
            }
            result => result?,
        };
        Ok(Exchange {
            task,
            input,
            output,
        })
    }

    /// Returns the confirmation that the hook has, or can obtain.
    fn confirmation(&self) -> Confirmation {
        let prefixes = self
            .confirmations
            .covering(&self.gate.project, &self.classification);
        if !prefixes.is_empty() {
            let prefixes: Vec<_> = prefixes.iter().map(|it| confirmations::spell(it)).collect();
            return Confirmation {
                method: ConfirmationMethod::Always,
                prefix: Some(prefixes.join(", ").chars().take(PREFIX_CHARS_MAX).collect()),
            };
        }
        let is_confirmed = self.confirmations.is_confirmed(&self.waiting_call());
        Confirmation {
            method: if is_confirmed {
                ConfirmationMethod::Command
            } else {
                ConfirmationMethod::Prompt
            },
            prefix: None,
        }
    }

    /// Ends a request that was made with a stale classification.
    async fn abandon(&self, exchange: &Exchange) -> Result<(), Failure> {
        let reason = "the command definitions have changed, so the call is evaluated again";
        match exchange.output.decision {
            CallDecision::Allowed => {
                self.report_not_run(exchange, StepError::NotRun, reason)
                    .await
            }
            CallDecision::Pending => {
                self.gate
                    .plane
                    .withdraw(&exchange.task, &exchange.output, reason)
                    .await
            }
            CallDecision::Denied | CallDecision::Unknown | CallDecision::Completed => Ok(()),
        }
    }

    async fn conclude(&self, exchange: Exchange) -> Result<Answer, Failure> {
        let link = self.gate.plane.link(&exchange.output)?;
        let reason = exchange
            .output
            .reason
            .as_deref()
            .unwrap_or_default()
            .trim_end_matches('.');
        let parts = self.classification.parts();
        let severe = parts.first().filter(|it| it.effect.is_severe());
        let cause = severe
            .map(|it| format!(" (`{}`)", it.text))
            .unwrap_or_default();
        let denial = match exchange.output.decision {
            CallDecision::Allowed => return self.start(&exchange).await,
            CallDecision::Pending => match plane::approval_reason(&exchange.output) {
                Some(reason) => format!(
                    "The call was not run yet. It needs approval: {reason}{cause}. Give the user this link: {link} An approver can also \
                     run `controlplane approve`. Once it is approved, repeat the call exactly, in this session. {NO_WORKAROUND}"
                ),
                None => format!(
                    "The call was not run yet. {reason}. Give the user this link: {link} When the wait is over, repeat \
                     the call exactly. {NO_WORKAROUND}"
                ),
            },
            CallDecision::Denied | CallDecision::Unknown | CallDecision::Completed => {
                format!(
                    "The control plane denied the call: {reason}. {NO_WORKAROUND} Details: {link}"
                )
            }
        };
        Ok(Answer::Deny(denial))
    }

    /// Lets an allowed call run, or reports why it does not.
    async fn start(&self, exchange: &Exchange) -> Result<Answer, Failure> {
        let files = &self.gate.files;
        let digest = value_digest(&self.action.inputs);
        let allowed = exchange.output.inputs.clone().unwrap_or_default();
        if value_digest(&allowed) != digest {
            let message = "a hook cannot run a call with corrected inputs";
            self.report_not_run(exchange, StepError::NotRun, message)
                .await?;
            return Ok(Answer::Deny(format!(
                "The call was not run. An approver wants you to make this call instead: {allowed}"
            )));
        }
        let mut waiting = self.waiting_call();
        // For routine work, such as a fetch from an untrusted source, only policy knows why a person is needed.
        if self.classification.effect().is_routine()
            && let Some(reason) = &exchange.output.reason
        {
            reason
                .trim_end_matches('.')
                .clone_into(&mut waiting.explanation);
        }
        let method = exchange.input.confirmation.as_ref().map(|it| it.method);
        let needs_confirmation = exchange.output.confirm == Some(true)
            && match method {
                Some(ConfirmationMethod::Always) => false,
                Some(ConfirmationMethod::Command) => {
                    !self.confirmations.use_confirmation(&waiting)?
                }
                Some(
                    ConfirmationMethod::Prompt
                    | ConfirmationMethod::Host
                    | ConfirmationMethod::Elicitation,
                )
                | None => true,
            };
        let can_prompt =
            self.gate.event.enforces_prompts && method == Some(ConfirmationMethod::Prompt);
        if needs_confirmation && !can_prompt {
            self.confirmations.add_waiting(&waiting)?;
            let message = "the user has not confirmed the call yet";
            self.report_not_run(exchange, StepError::NotConfirmed, message)
                .await?;
            return Ok(Answer::Deny(command_text(&waiting)));
        }
        self.confirmations.forget(&waiting)?;
        let running = running_call(exchange);
        files.save_call(&self.call.id, &running)?;
        if self.action.is_shell_patch {
            files.save_handover(digest, &running)?;
        }
        if !needs_confirmation {
            return Ok(Answer::Continue);
        }
        // A subagent can still be waiting for its prompt when the turn ends.
        if !self.gate.event.is_subagent {
            files.save_prompt(&OpenPrompt {
                call_id: self.call.id.clone(),
                turn: self.gate.event.turn.clone(),
            })?;
        }
        self.confirmations.remember_suggestion(&waiting)?;
        Ok(Answer::Ask(prompt_text(&waiting)))
    }

    async fn report_not_run(
        &self,
        exchange: &Exchange,
        code: StepError,
        message: &str,
    ) -> Result<(), Failure> {
        let outcome = Outcome::NotRun(code, message.to_owned());
        self.gate
            .files
            .outbox()
            .store(&Message::result(running_call(exchange), &outcome))?;
        self.gate
            .delivery()
            .send_own(Instant::now())
            .await
            .map(drop)
    }

    fn waiting_call(&self) -> WaitingCall {
        WaitingCall {
            plane: self.gate.plane.id.clone(),
            project: self.gate.project.clone(),
            action: self.action.name.to_owned(),
            inputs: self.action.inputs.clone(),
            explanation: self.classification.explanation(),
            prefixes: self.classification.prefixes().unwrap_or_default(),
        }
    }

    fn is_offline_inspection(&self) -> bool {
        let settings = self.gate.plane.settings();
        settings.commands == self.commands
            && offline::is_eligible(&settings, &self.action, &self.classification)
    }

    fn run_offline(&self) -> Result<Answer, Failure> {
        Ok(offline::run(self.gate, &self.call.id, &self.action)?)
    }
}

fn running_call(exchange: &Exchange) -> RunningCall {
    RunningCall {
        execution_id: Some(exchange.output.execution_id),
        token: exchange.input.token.clone(),
    }
}

/// Returns the text of the agent's own prompt.
fn prompt_text(call: &WaitingCall) -> String {
    let mut sentences = vec![format!("Confirm this call: {}.", call.explanation)];
    let commands = call.prefixes.iter().map(|it| {
        format!(
            "`controlplane hook allow --always {}`",
            confirmations::spell(it)
        )
    });
    let commands: Vec<_> = commands.collect();
    if !commands.is_empty() {
        sentences.push(format!(
            "To always allow it in this project, run {}.",
            commands.join(" and ")
        ));
    }
    sanitize_text(&sentences.join(" "))
}

/// Returns the denial for an agent that has no reliable prompt.
fn command_text(call: &WaitingCall) -> String {
    let always = if call.prefixes.is_empty() {
        ""
    } else {
        " (`--always` also allows later calls like it)"
    };
    sanitize_text(&format!(
        "The call needs the user's confirmation: {}. Ask the user to run `controlplane hook allow` in their own \
         terminal{always}, and then repeat the call exactly. You cannot run that command. {NO_WORKAROUND}",
        call.explanation
    ))
}
