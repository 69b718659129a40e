//! Text, tables and numbers for the page. Text is escaped, since it may come from an endpoint.

/// Escapes text for an element or a quoted attribute.
pub fn escape(text: &str) -> String {
    let pairs = [
        ('&', "&amp;"),
        ('<', "&lt;"),
        ('>', "&gt;"),
        ('"', "&quot;"),
        ('\'', "&#39;"),
    ];
    pairs
        .iter()
        .fold(text.to_owned(), |text, (from, to)| text.replace(*from, to))
}

/// A table. A heading that starts with `#` marks a column of numbers. Each row has a CSS class.
pub fn table<const N: usize>(
    headings: [&str; N],
    rows: impl IntoIterator<Item = (&'static str, [String; N])>,
) -> String {
    let class = |heading: &str| {
        if heading.starts_with('#') {
            " class=\"number\""
        } else {
            ""
        }
    };
    let head = headings.map(|it| {
        format!(
            "<th{}>{}</th>",
            class(it),
            escape(it.trim_start_matches('#'))
        )
    });
    let mut html = format!(
        "<div class=\"scroll\"><table><thead><tr>{}</tr></thead><tbody>\n",
        head.concat()
    );
    for (row_class, cells) in rows {
        let cells = headings
            .iter()
            .zip(cells)
            .map(|(heading, cell)| format!("<td{}>{}</td>", class(heading), escape(&cell)));
        html += &format!(
            "<tr class=\"{row_class}\">{}</tr>\n",
            cells.collect::<String>()
        );
    }
    html + "</tbody></table></div>\n"
}

/// A number with thousands separators.
pub fn number(value: u64) -> String {
    match value {
        ..1_000 => value.to_string(),
        _ => format!("{},{:03}", number(value / 1_000), value % 1_000),
    }
}
