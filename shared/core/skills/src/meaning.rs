//! What an input means, according to its type, format, name and description. Imports and rules use this one classification.

pub mod search;

use serde_json::Value;

use crate::{
    shape::Shape,
    words::{has_any, is_listed, summary, words},
};

pub const LOCATOR_WORDS: &str = "url uri href link endpoint host hostname domain website webhook";

/// Words that mark a field as a secret when they end its name. `token` is excluded, because most tokens are for
/// pagination.
pub const SECRET_FIELDS: &str = "secret password passphrase credential";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Meaning {
    Recipient,
    Account,
    Url,
    Path,
    /// Selects a record, or the access that is granted to it.
    Record,
    /// The name of an existing record or of a new one.
    Name,
    Secret,
    /// A command, a script or a statement.
    Program,
    /// An object that could contain any target.
    Opaque,
    /// The content of a message or a document.
    Text,
    /// Selects nothing, such as a date, a title or a quantity.
    Setting,
    Unknown,
}

/// The meaning of a name, by its last word.
const NOUNS: [(Meaning, &str); 10] = [
    (
        Meaning::Recipient,
        "to cc bcc recipient receiver addressee email mail mailbox phone mobile user username login member participant \
         attendee invitee guest assignee reviewer collaborator contact subscriber channel chat room sender people person",
    ),
    (
        Meaning::Account,
        "account iban payee beneficiary beneficiaries wallet card",
    ),
    (Meaning::Url, LOCATOR_WORDS),
    (
        Meaning::Path,
        "path pathname filepath file filename dir dirname directory directories folder attachment cwd",
    ),
    (Meaning::Secret, SECRET_FIELDS),
    (
        Meaning::Program,
        "command cmd script sql statement javascript js function shell arg argv",
    ),
    (Meaning::Record, ACCESS),
    (
        Meaning::Record,
        "id uuid guid sid arn sku slug identifier key ref sha repo repository repositories owner org organization project \
         workspace team group table database collection bucket branch namespace cluster queue ticket issue invoice order \
         customer product item parent thread address addresses street ip port pid iid milestone index row",
    ),
    (
        Meaning::Text,
        "body text content message msg comment description note html markdown caption subject reply summary memo reason",
    ),
    (
        Meaning::Setting,
        "title heading date time datetime day month year at deadline due start end since until duration timeout timezone \
         limit offset cursor count size quantity quantities amount price total currency unit language locale format \
         encoding type kind color colour emoji reaction priority category label tags status state sort etag",
    ),
];

/// The two ends of a move or a copy.
pub const ENDS: &str = "source src destination dest dst target from";

const ACCESS: &str = "role permission scope access acl grant privilege visibility";

/// The options that make a choice of access worth checking.
const PRIVILEGES: &str = "admin administrator owner root superuser public anyone everyone";

/// Words that take their meaning from the word before them, as in `channel_id` and `file_name`.
const IDENTIFIERS: &str = "id name number num no address addresses handle";
const CONTAINERS: &str = "list array str string";

/// Whole names whose last word is misleading.
const SETTINGS: &str = "firstname lastname displayname givenname familyname sortorder orderby sortby pagetoken nexttoken \
                        pagenumber clienttoken xrequestid correlationid currencycode languagecode countrycode \
                        oldpassword currentpassword ifmatch apiversion";

/// The words that make a `key` a credential.
const KEY_KINDS: &str = "api access private secret ssh public signing encryption deploy";

/// How many words at the start of a description state what the input is. Later ones often refer to something else.
const SUBJECT_WORDS: usize = 4;

/// The meaning of a description, by any of those words.
const DESCRIBED: [(Meaning, &str); 6] = [
    (Meaning::Account, "iban"),
    (Meaning::Url, "url uri hostname"),
    (Meaning::Path, "path directory folder filename"),
    (Meaning::Program, "sql command script javascript"),
    (Meaning::Recipient, "recipient email username phone"),
    (Meaning::Record, "id identifier uuid"),
];

impl Meaning {
    /// `parent` is the name of the object that contains the field.
    pub fn of(parent: &str, name: &str, field: &Shape<'_>) -> Self {
        let (value, _) = field.innermost_items();
        let types = value.types();
        let may_be = |kind| types.contains(&kind);
        let name_words = words(name);
        if let Some(options) = value.options() {
            let mut options = options.into_iter().filter_map(Value::as_str);
            let grants =
                has_any(&name_words, ACCESS) && options.any(|it| has_any(&words(it), PRIVILEGES));
            return if grants { Self::Record } else { Self::Setting };
        }
        let named = Self::of_name(parent, &name_words);
        let is_target = !matches!(named, Self::Text | Self::Setting | Self::Unknown);
        let is_nested = may_be("object") || !value.fields().is_empty() || value.entries().is_some();
        let is_untyped = types.iter().all(|it| matches!(*it, "array" | "null"));
        if is_nested || (is_untyped && is_listed(name, "body data payload")) {
            return if is_target && may_be("string") {
                named
            } else {
                Self::Opaque
            };
        }
        if !is_untyped && !may_be("string") {
            let is_number = may_be("integer") || may_be("number");
            return if is_number {
                named.as_number(&name_words, field)
            } else {
                Self::Setting
            };
        }
        if is_locator(name, &value) {
            return Self::Url;
        }
        match value.keyword("format").find_map(Value::as_str) {
            Some("email" | "idn-email") => Self::Recipient,
            Some("ipv4" | "ipv6") => Self::Url,
            Some("path" | "file-path" | "directory-path") => Self::Path,
            Some("password") if named != Self::Setting => Self::Secret,
            Some("uuid") if named == Self::Unknown => Self::Record,
            Some("date" | "date-time" | "time" | "duration" | "binary" | "byte") => Self::Setting,
            Some(_) | None => named.with_description(&name_words, field),
        }
    }

    /// Like [`Self::of`], for a field without a schema. Verdicts depend on it, so a change needs a new rules version.
    pub fn of_field(parent: &str, name: &str) -> Self {
        Self::of_name(parent, &words(name))
    }

    fn of_noun(word: &str) -> Self {
        let listed = NOUNS.iter().find(|it| is_listed(word, it.1));
        listed.map_or(Self::Unknown, |it| it.0)
    }

    fn of_name(parent: &str, name: &[String]) -> Self {
        let Some((last, before)) = name.split_last() else {
            return Self::Unknown;
        };
        if is_listed(&name.concat(), SETTINGS) || has_any(name, "idempotency expected") {
            return Self::Setting;
        }
        if is_listed(last, "token apikey passwd pin")
            || (is_listed(last, "key") && has_any(before, KEY_KINDS))
        {
            return Self::Secret;
        }
        if is_listed(last, CONTAINERS) {
            return Self::of_name(parent, before);
        }
        if !is_listed(last, IDENTIFIERS) {
            return Self::of_noun(last);
        }
        let owner = before
            .last()
            .cloned()
            .or_else(|| words(parent).pop())
            .unwrap_or_default();
        let is_name = is_listed(last, "name");
        let meaning = Self::of_noun(&owner);
        let is_message_id = is_listed(last, "id") && is_listed(&owner, "email mail");
        let is_party = matches!(meaning, Self::Recipient | Self::Account) && !is_message_id;
        let is_location =
            matches!(meaning, Self::Path | Self::Url) && is_listed(last, "name address");
        if is_party || is_location {
            meaning
        } else if is_name && before.is_empty() && meaning != Self::Record {
            Self::Name
        } else {
            Self::Record
        }
    }

    /// A number can identify something, as `user` does, or count it, as `guests` does.
    fn as_number(self, name: &[String], field: &Shape<'_>) -> Self {
        let is_plural = name.last().is_some_and(|it| it.ends_with('s'));
        let is_count = has_any(name, "max min total per") || (is_plural && field.items().is_none());
        let meaning = if self == Self::Unknown && name.concat().ends_with("id") {
            Self::Record
        } else {
            self.with_description(name, field)
        };
        let selects = matches!(
            meaning,
            Self::Recipient | Self::Account | Self::Record | Self::Secret
        );
        if selects && !is_count {
            meaning
        } else {
            Self::Setting
        }
    }

    /// Resolves the names that have several meanings, or none.
    fn with_description(self, name: &[String], field: &Shape<'_>) -> Self {
        let description = field.keyword("description").find_map(Value::as_str);
        let mut description = summary(description.unwrap_or_default());
        description.truncate(SUBJECT_WORDS);
        let described = DESCRIBED.iter().find(|it| has_any(&description, it.1));
        let described = described.map(|it| it.0);
        let last = name.last().map_or("", String::as_str);
        if self == Self::Recipient && described == Some(Self::Account) {
            Self::Account
        } else if is_listed(last, "to from") && has_any(name, "date time valid") {
            Self::Setting
        } else if is_listed(last, ENDS) || is_listed(last, "query code") {
            described.unwrap_or(Self::Record)
        } else if self == Self::Unknown || is_listed(&name.concat(), "to address") {
            described.unwrap_or(if last == "location" { Self::Text } else { self })
        } else {
            self
        }
    }
}

pub fn is_locator(name: &str, field: &Shape<'_>) -> bool {
    let mut formats = field.keyword("format").filter_map(Value::as_str);
    let kinds = field.types();
    let may_be_text = kinds.is_empty() || kinds.iter().any(|it| matches!(*it, "string" | "array"));
    formats.any(|it| it.starts_with("ur") || it.starts_with("iri") || it == "hostname")
        || (may_be_text && has_any(words(name).pop().as_slice(), LOCATOR_WORDS))
}

/// Returns whether a name could be that of a path, even if it has other meanings or no separate last word, as `outfile`.
pub fn may_name_path(name: &str) -> bool {
    ends_with_any(
        name,
        "path paths file files filename dir directory folder source destination src dest dst target",
    )
}

/// Returns whether an argument's name and description show that it is an SQL statement.
pub fn is_sql(name: &str, description: &str) -> bool {
    let last = words(name).pop();
    has_any(last.as_slice(), "sql")
        || (has_any(last.as_slice(), "query statement") && description.contains("SQL"))
}

/// Returns whether a name states the format of a whole URL, unlike `host`.
pub fn names_url(name: &str) -> bool {
    ends_with_any(name, "url urls uri href link endpoint")
}

pub fn names_iban(name: &str) -> bool {
    ends_with_any(name, "iban")
}

fn ends_with_any(name: &str, endings: &str) -> bool {
    let name = name.to_lowercase();
    endings.split(' ').any(|it| name.ends_with(it))
}
