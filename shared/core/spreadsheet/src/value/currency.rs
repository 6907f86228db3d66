//! Currency codes and symbols.

/// The ISO 4217 codes in use.
const CODES: &str = "AED AFN ALL AMD ANG AOA ARS AUD AWG AZN BAM BBD BDT BGN BHD BIF BMD BND BOB BRL BSD BTN BWP BYN \
    BZD CAD CDF CHF CLF CLP CNY COP CRC CUP CVE CZK DJF DKK DOP DZD EGP ERN ETB EUR FJD FKP GBP GEL GHS GIP GMD GNF GTQ \
    GYD HKD HNL HTG HUF IDR ILS INR IQD IRR ISK JMD JOD JPY KES KGS KHR KMF KPW KRW KWD KYD KZT LAK LBP LKR LRD LSL LYD \
    MAD MDL MGA MKD MMK MNT MOP MRU MUR MVR MWK MXN MYR MZN NAD NGN NIO NOK NPR NZD OMR PAB PEN PGK PHP PKR PLN PYG QAR \
    RON RSD RUB RWF SAR SBD SCR SDG SEK SGD SHP SLE SOS SRD SSP STN SYP SZL THB TJS TMT TND TOP TRY TTD TWD TZS UAH UGX \
    USD UYU UZS VES VND VUV WST XAF XCD XCG XOF XPF YER ZAR ZMW ZWG";

/// Returns the currencies that a code or a symbol can mean.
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
        code if code.len() == 3 => return CODES.split(' ').filter(|it| *it == code).collect(),
        _ => return Vec::new(),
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
