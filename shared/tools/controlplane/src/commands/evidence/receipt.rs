//! `evidence verify`, for the receipt of an erasure request.

use audit::checkpoint::Keys;
use client::failure::Failure;
use erasure::receipt::Receipt;
use terminal::{screen::count, session::GlobalArgs};

pub(super) fn verify(note: &str, keys: &Keys, global: &GlobalArgs) -> Result<(), Failure> {
    let trusted = keys.require_trusted(global)?;
    let receipt =
        Receipt::verify(note, &trusted).map_err(|it| Failure::Unsuccessful(it.to_string()))?;
    global.screen().print_result(&receipt, || render(&receipt));
    Ok(())
}

fn render(receipt: &Receipt) -> String {
    let mut lines = vec![
        format!(
            "valid receipt for the erasure request `{}` in `{}`",
            receipt.name, receipt.workspace
        ),
        format!(
            "  requested by {} at {}",
            receipt.requested_by, receipt.requested_at
        ),
        format!("  unreadable since {}", receipt.erased_at),
        format!("  bytes deleted at {}", receipt.completed_at),
        format!("{}:", count(receipt.targets.len() as u64, "target")),
    ];
    lines.extend(receipt.targets.iter().map(|it| format!("  {it}")));
    if !receipt.not_erased.is_empty() {
        lines.push("requested, but not erased:".to_owned());
        lines.extend(receipt.not_erased.iter().map(|it| format!("  {it}")));
    }
    lines.push(match receipt.omitted_names {
        0 => "the tombstones keep the names of the requesters and approvers".to_owned(),
        names => format!(
            "the tombstones omit {}, and keep those of other requesters and approvers",
            count(names, "requested name")
        ),
    });
    match receipt.remains.as_deref() {
        None => lines
            .push("the request reported no search, so the person may appear elsewhere".to_owned()),
        Some([]) => lines.push("the requester's search found the values nowhere else".to_owned()),
        Some(remains) => {
            lines.push("the requester's search also found the values in:".to_owned());
            lines.extend(remains.iter().map(|it| format!("  {it}")));
        }
    }
    lines.push("the receipt is the signer's statement, and does not cover full backups, exports or other copies".to_owned());
    lines.join("\n")
}
