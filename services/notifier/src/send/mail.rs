//! Email delivery over SMTP.

use std::{error::Error, fmt, str::FromStr};

use contracts::canonical::Digest;
use lettre::{
    Message,
    message::{
        MultiPart,
        header::{HeaderName, HeaderValue},
    },
    transport::smtp::{
        self,
        authentication::{Credentials, DEFAULT_MECHANISMS, Mechanism},
        client::{AsyncSmtpConnection, Certificate, CertificateStore, TlsParameters},
        commands::{self, Data, Rcpt},
        extension::{ClientId, Extension, MailBodyParameter, MailParameter},
    },
};
use outbound::{address, secret};

use super::SendError;
use crate::{
    destinations::mail::{Authentication, Encryption, Mail},
    notice::Notice,
};

/// The recipients to retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PendingRecipients {
    /// A fingerprint of `to`. If the list has changed, the retry goes to all recipients.
    fingerprint: u64,
    /// One bit per position in `to`. Positions 64 and above wrap around and share bits with earlier ones.
    positions: u64,
}

/// Sends a notification to all recipients, or only to the pending ones. A rejected recipient does not affect the
/// others.
pub async fn send(
    target: &Mail,
    notice: &Notice,
    pending: Option<PendingRecipients>,
) -> Result<(), SendError> {
    let message = compose(target, notice).map_err(SendError::Settings)?;
    let mut connection = connect(target).await?;
    let result = async {
        authenticate(&mut connection, target).await?;
        transmit(&mut connection, target, &message.formatted(), pending).await
    };
    let result = result.await;
    // Close the connection in the background, so that a slow server cannot turn a successful delivery into a
    // timeout.
    tokio::spawn(tokio::time::timeout(super::DELIVERY_TIMEOUT, async move {
        connection.abort().await;
    }));
    result
}

async fn connect(target: &Mail) -> Result<AsyncSmtpConnection, SendError> {
    // Connect to the validated IP addresses rather than resolving the name again.
    let addresses = address::lookup(&target.host, target.port, target.private).await;
    let addresses = addresses.map_err(SendError::unreachable)?;
    let name = ClientId::Domain(target.helo_name.clone());
    let tls = || tls(target).map_err(SendError::Settings);
    let implicit = (target.encryption == Encryption::Implicit)
        .then(tls)
        .transpose()?;
    let mut connection =
        AsyncSmtpConnection::connect_tokio1(addresses.as_slice(), None, &name, implicit, None)
            .await?;
    let upgrades = match target.encryption {
        Encryption::Implicit => false,
        Encryption::StartTls => true,
        Encryption::IfOffered => connection.can_starttls(),
    };
    if upgrades {
        connection.starttls(tls()?, &name).await?;
    }
    Ok(connection)
}

fn tls(target: &Mail) -> Result<TlsParameters, Box<dyn Error + Send + Sync>> {
    let mut builder = TlsParameters::builder(target.host.clone());
    if let Some(pem) = target.tls.authorities_pem()? {
        builder = builder
            .certificate_store(CertificateStore::None)
            .add_root_certificate(Certificate::from_pem(&pem)?);
    }
    Ok(builder.build_rustls()?)
}

async fn authenticate(
    connection: &mut AsyncSmtpConnection,
    target: &Mail,
) -> Result<(), SendError> {
    let Some((user, authentication)) = &target.credentials else {
        return Ok(());
    };
    let read = |file| secret::read(file).map_err(|error| SendError::Settings(error.into()));
    let (mechanisms, secret) = match authentication {
        Authentication::Password(file) => (DEFAULT_MECHANISMS, read(file)?),
        Authentication::TokenFile(file) => (&[Mechanism::Xoauth2][..], read(file)?),
        Authentication::OAuth(tokens, client) => {
            let token = tokens.access_token(client).await;
            (&[Mechanism::Xoauth2][..], token.map_err(SendError::Token)?)
        }
    };
    if connection
        .server_info()
        .get_auth_mechanism(mechanisms)
        .is_none()
    {
        let names: Vec<_> = mechanisms.iter().map(ToString::to_string).collect();
        return Err(SendError::Mechanism(names.join(" or ")));
    }
    let credentials = Credentials::new(user.clone(), secret.trim_end().to_owned());
    match connection.auth(mechanisms, &credentials).await {
        Ok(_) => Ok(()),
        // Gmail rejects a token with a challenge, which the library reports as a client error.
        Err(error) if error.status().is_some() || error.is_client() => {
            if let Authentication::OAuth(tokens, _) = authentication {
                tokens.invalidate(&secret);
            }
            let secrets = outbound_auth::Secrets::default();
            secrets.register(&secret);
            let response = if error.is_client() {
                "check the token's scope, and that it belongs to `user`".to_owned()
            } else {
                secrets.mask(&error.to_string())
            };
            Err(SendError::Credentials(response.into()))
        }
        Err(error) => Err(error.into()),
    }
}

async fn transmit(
    connection: &mut AsyncSmtpConnection,
    target: &Mail,
    message: &[u8],
    pending: Option<PendingRecipients>,
) -> Result<(), SendError> {
    let list = fingerprint(target);
    let pending = pending.filter(|pending| pending.fingerprint == list);
    let mut parameters = Vec::new();
    // The message contains non-ASCII bytes only if an address does, which requires `SMTPUTF8`.
    if !message.is_ascii()
        && connection
            .server_info()
            .supports_feature(Extension::SmtpUtfEight)
    {
        parameters.push(MailParameter::SmtpUtfEight);
        parameters.push(MailParameter::Body(MailBodyParameter::EightBitMime));
    }
    let sender = Some(target.from.email.clone());
    connection
        .command(commands::Mail::new(sender, parameters))
        .await?;
    let mut is_accepted = false;
    let mut deferred = 0;
    let mut errors = Vec::new();
    for (position, recipient) in target.to.iter().enumerate() {
        let bit = 1 << (position % 64);
        if pending.is_some_and(|pending| pending.positions & bit == 0) {
            continue;
        }
        match connection
            .command(Rcpt::new(recipient.email.clone(), Vec::new()))
            .await
        {
            Ok(_) => is_accepted = true,
            Err(error) if error.status().is_some() => {
                if error.is_transient() {
                    deferred |= bit;
                }
                errors.push(format!("{}: {error}", recipient.email));
            }
            Err(error) => return Err(error.into()),
        }
    }
    if is_accepted {
        connection.command(Data).await?;
        connection.message(message).await?;
    } else if pending.is_none() {
        return Err(SendError::Mail(errors.join("; ").into()));
    }
    if errors.is_empty() {
        return Ok(());
    }
    Err(SendError::Recipients {
        failed: errors.len(),
        total: target.to.len(),
        pending: (deferred != 0).then_some(PendingRecipients {
            fingerprint: list,
            positions: deferred,
        }),
        source: errors.join("; ").into(),
    })
}

fn fingerprint(target: &Mail) -> u64 {
    let addresses: Vec<&str> = target.to.iter().map(|it| it.email.as_ref()).collect();
    let digest = Digest::of(addresses.join("\n").as_bytes());
    u64::from_be_bytes(digest.bytes().first_chunk().copied().unwrap_or_default())
}

fn compose(target: &Mail, notice: &Notice) -> Result<Message, Box<dyn Error + Send + Sync>> {
    let mut lines = vec![notice.title.clone(), String::new()];
    let details = notice.lines().into_iter();
    lines.extend(details.map(|(name, text)| format!("{name}: {text}")));
    if let Some(url) = &notice.url {
        lines.extend([String::new(), url.clone()]);
    }
    let domain = target.from.email.domain();
    let mut mail = Message::builder()
        .from(target.from.clone())
        .subject(&notice.title)
        .message_id(Some(format!("<{}@{domain}>", notice.id)));
    for to in &target.to {
        mail = mail.to(to.clone());
    }
    let mut mail = mail.multipart(MultiPart::alternative_plain_html(
        lines.join("\r\n"),
        super::html::of(notice),
    ))?;
    // These headers suppress out-of-office replies. Exchange honors only the second.
    for (name, value) in [
        ("Auto-Submitted", "auto-generated"),
        ("X-Auto-Response-Suppress", "OOF, AutoReply"),
    ] {
        let name = HeaderName::new_from_ascii_str(name);
        mail.headers_mut()
            .insert_raw(HeaderValue::new(name, value.to_owned()));
    }
    Ok(mail)
}

impl From<smtp::Error> for SendError {
    fn from(error: smtp::Error) -> Self {
        if error.status().is_some() {
            Self::Mail(error.into())
        } else {
            Self::unreachable(error)
        }
    }
}

impl fmt::Display for PendingRecipients {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}-{:x}", self.fingerprint, self.positions)
    }
}

impl FromStr for PendingRecipients {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (list, positions) = text.split_once('-').unwrap_or_default();
        Ok(Self {
            fingerprint: u64::from_str_radix(list, 16)?,
            positions: u64::from_str_radix(positions, 16)?,
        })
    }
}
