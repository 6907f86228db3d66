//! The HTML part of an email. It has only inline styles and tables, which all mail clients support, and loads nothing.

use crate::notice::Notice;

pub fn of(notice: &Notice) -> String {
    let title = escape(&notice.title.replace('`', ""));
    let row = |(label, text): &(&str, String)| {
        format!(
            "<tr><th scope=\"row\" align=\"left\" valign=\"top\" style=\"padding:4px 16px 4px 0;font-weight:normal;\
             color:#5d6870;white-space:nowrap\">{label}</th><td style=\"padding:4px 0\">{}</td></tr>",
            escape(text)
        )
    };
    let rows = notice
        .lines()
        .iter()
        .map(row)
        .collect::<Vec<_>>()
        .join("\r\n");
    let is_approval = notice.expires_at.is_some();
    let (accent, label) = if is_approval {
        ("#ffcc00", "Review and decide")
    } else {
        ("#11181d", "Open in the console")
    };
    let link = notice.url.as_ref().map_or_else(String::new, |url| {
        format!(
            "<p style=\"margin:20px 0 0\"><a href=\"{}\" style=\"display:inline-block;padding:10px 16px;\
             background:#11181d;color:#ffffff;font-weight:bold;text-decoration:none\">{label}</a></p>",
            escape(url)
        )
    });
    format!(
        "<!doctype html><html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\"><title>{title}</title></head>\r\n\
         <body style=\"margin:0;padding:16px;background:#f1f3f2\">\
         <div style=\"max-width:560px;margin:auto;padding:24px;border-top:4px solid {accent};background:#ffffff;\
         color:#11181d;font:15px/1.4 Helvetica,Arial,sans-serif;word-break:break-word\">\r\n\
         <h1 style=\"margin:0 0 16px;font-size:20px\">{title}</h1>\r\n\
         <table style=\"border-collapse:collapse\">{rows}</table>\r\n{link}</div></body></html>"
    )
}

fn escape(text: &str) -> String {
    let text = text.replace('&', "&amp;").replace('"', "&quot;");
    text.replace('<', "&lt;").replace('>', "&gt;")
}
