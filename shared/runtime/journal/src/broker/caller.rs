//! The account of a principal, and the subjects that cross between it and the log's account.

use std::fmt::Write as _;

use contracts::{
    caller::{CALLER_INBOX_PREFIX, VIEW_ROOT, caller_name, outcome_consumer},
    ids::{PrincipalId, WorkspaceId},
    subject::{API_ROOT, INBOX_ROOT, encode_token},
};

use super::{ACCOUNT, User, quoted, render_list, render_user};
use crate::{outbox::consumer_imports, permissions::Permissions};

/// A principal that calls operations, publishes intents, and receives its outcomes and views.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Caller {
    pub workspace: WorkspaceId,
    pub principal: PrincipalId,
    /// The password in plain text, or a bcrypt hash.
    pub password: String,
}

/// A subject that the log's account exports.
pub(super) struct Share {
    subject: String,
    /// The subject in the importing account.
    local_subject: String,
    kind: ShareKind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ShareKind {
    /// Requests with one response.
    Service,
    /// Requests with many responses.
    StreamedService,
    /// Messages that the importing account subscribes to.
    Stream,
}

impl Caller {
    pub fn new(workspace: &WorkspaceId, principal: &PrincipalId, password: String) -> Self {
        Self {
            workspace: workspace.clone(),
            principal: principal.clone(),
            password,
        }
    }

    /// Returns the name of its user, and of its account.
    pub fn name(&self) -> String {
        caller_name(&self.workspace, &self.principal)
    }

    /// Publishing to any other subject would have no effect inside its account, but is denied so that the mistake is visible.
    pub fn permissions(&self) -> Permissions {
        let mut permissions = Permissions {
            subscribe: vec![format!("{CALLER_INBOX_PREFIX}.>")],
            ..Permissions::default()
        };
        for share in self.shares() {
            match share.kind {
                ShareKind::Stream => permissions.subscribe.push(share.local_subject),
                ShareKind::Service | ShareKind::StreamedService => {
                    permissions.publish.push(share.local_subject);
                }
            }
        }
        permissions
    }

    fn shares(&self) -> Vec<Share> {
        let token = encode_token(self.principal.as_str());
        shares(&self.workspace, &token, &outcome_consumer(&self.principal))
    }

    /// Renders the exports that only this caller's account may import.
    pub(super) fn render_exports(&self, text: &mut String) {
        for share in self.shares() {
            share.render_export(text, Some(&self.name()));
        }
    }

    /// Renders its imports as a list under `key`.
    pub(super) fn render_imports(&self, text: &mut String, key: &str) {
        render_list(text, key, self.shares(), |text, it| it.render_import(text));
    }

    pub(super) fn render_account(&self, text: &mut String) {
        let user = User {
            name: self.name(),
            password: self.password.clone(),
            permissions: self.permissions(),
        };
        let _ = writeln!(text, "  {} {{", quoted(&user.name));
        self.render_imports(text, "imports");
        render_list(text, "users", [&user], render_user);
        text.push_str("  }\n");
    }
}

/// Returns what is shared with one principal, or with `*` what is shared with any principal of the workspace.
pub(super) fn shares(workspace: &WorkspaceId, principal: &str, consumer: &str) -> Vec<Share> {
    let unmapped = |subject: String, kind| Share {
        local_subject: subject.clone(),
        subject,
        kind,
    };
    let own = format!("{workspace}.{principal}");
    let mut shares = vec![
        unmapped(format!("{API_ROOT}.{own}.>"), ShareKind::Service),
        unmapped(format!("{INBOX_ROOT}.{own}"), ShareKind::Service),
        unmapped(format!("{VIEW_ROOT}.{own}.>"), ShareKind::Stream),
    ];
    for import in consumer_imports(workspace, consumer) {
        shares.push(Share {
            subject: import.subject,
            local_subject: import.local_subject,
            kind: if import.is_streamed {
                ShareKind::StreamedService
            } else {
                ShareKind::Service
            },
        });
    }
    shares
}

impl Share {
    const fn keyword(&self) -> &'static str {
        match self.kind {
            ShareKind::Service | ShareKind::StreamedService => "service",
            ShareKind::Stream => "stream",
        }
    }

    /// Without an `importer`, the server's configuration can let any account import it.
    pub fn render_export(&self, text: &mut String, importer: Option<&str>) {
        let _ = write!(
            text,
            "      {{ {}: {}",
            self.keyword(),
            quoted(&self.subject)
        );
        if self.kind == ShareKind::StreamedService {
            text.push_str(", response_type: stream");
        }
        if let Some(importer) = importer {
            let _ = write!(text, ", accounts: [{}]", quoted(importer));
        }
        text.push_str(" }\n");
    }

    fn render_import(&self, text: &mut String) {
        let _ = write!(
            text,
            "      {{ {}: {{ account: {ACCOUNT}, subject: {} }}",
            self.keyword(),
            quoted(&self.subject)
        );
        if self.local_subject != self.subject {
            let _ = write!(text, ", to: {}", quoted(&self.local_subject));
        }
        text.push_str(" }\n");
    }
}
