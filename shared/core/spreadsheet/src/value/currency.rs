//! Currency codes and symbols.

use contracts::currency::known_code;

/// Returns the currencies that a code or a symbol can mean, the most common one first.
pub fn codes(marker: &str) -> Vec<&'static str> {
    let marker = marker.trim_end_matches('.').to_uppercase();
    let codes = match marker.as_str() {
        "€" | "EURO" | "EUROS" => "EUR",
        "$" => "USD CAD AUD NZD SGD HKD MXN ARS CLP COP TWD",
        "US$" => "USD",
        "C$" | "CA$" => "CAD",
        "A$" | "AU$" => "AUD",
        "R$" => "BRL",
        "£" => "GBP",
        "¥" | "￥" => "JPY CNY",
        "₹" => "INR",
        "₩" => "KRW",
        "₽" => "RUB",
        "₴" => "UAH",
        "₺" => "TRY",
        "₪" => "ILS",
        "ZŁ" => "PLN",
        "KČ" => "CZK",
        "FR" => "CHF",
        "KR" => "SEK NOK DKK ISK",
        code => return known_code(code).into_iter().collect(),
    };
    codes.split(' ').collect()
}

/// Returns the currency of a code or a symbol that has only one meaning.
pub fn code(marker: &str) -> Option<&'static str> {
    match codes(marker).as_slice() {
        [only] => Some(only),
        _ => None,
    }
}

/// Returns the currency in a header such as `Amount (EUR)` or `amount_usd`.
pub fn in_header(header: &str) -> Option<String> {
    /// Codes that are more likely to be words.
    const WORDS: [&str; 5] = ["all", "top", "cup", "fr", "kr"];
    let words = crate::name::words(header).into_iter();
    let symbols = header.split(|it: char| it.is_whitespace() || "()[],_/".contains(it));
    symbols
        .map(str::to_lowercase)
        .chain(words)
        .find(|it| !WORDS.contains(&it.as_str()) && !codes(it).is_empty())
        .map(|it| it.to_uppercase())
}
