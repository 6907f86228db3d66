//! What a tool does, according to the verbs in its name and description.

use contracts::{
    manifest::{ActionDefinition, Effect},
    task::{DELETES, PURCHASE},
};
use skills::words::{has_any, is_listed, summary, words};

use super::vocabulary::DELETING_VERBS;

const READING: &str = "get list search searches find read fetch fetches show view describe retrieve lookup look browse \
                       inspect count check display query queries preview calculate";

/// The names of reads that have no verb, as in `git_status`.
const REPORTS: &str = "status log diff info history detail stat tree balance";

const REMOVING: &str = "remove cancel revoke drop clear empty discard trash terminate uninstall unlink rm rmdir del prune";
const BUYING: &str = "buy purchase checkout order preorder book reserve subscribe rent renew bid";
const CREATING: &str = "create add new make place submit post insert";
const PURCHASES: &str = "order booking reservation subscription purchase checkout";

/// Verbs of `BUYING` that often cost nothing, as for a desk or a mailing list, and the words that indicate a cost.
const OFTEN_FREE: &str = "book reserve subscribe renew";
const COSTS: &str =
    "price cost fee fare amount pay paid payment charge card billing buy purchase checkout";

/// Verbs of change that are rarely nouns.
const CHANGING: &str = "create add insert update upsert edit modify modifies set put write save send submit replace rename \
                        move upload download execute exec apply reset publish approve reject accept enable disable \
                        install assign generate rotate pay consume acquire dequeue pop append overwrite redeem toggle";

/// Verbs of change that are also the objects of reads, as in `get_pull_request`.
const AMBIGUOUS: &str = "post patch run push pull merge commit comment reply forward share invite transfer refund charge \
                         change mark open close start stop restart lock claim copy clone fork sync import export deploy \
                         store record schedule trigger archive restore undo confirm complete grant login sign click";

const MESSAGING: &str = "send reply forward comment message mail email sms tweet publish notify invite announce \
                         broadcast issue review pull discussion ticket";

const CARTS: &str = "cart basket wishlist";

/// The words after which a description can state a further effect.
const CONNECTIVES: &str = "and or then also will optionally automatically it";

pub struct Purpose {
    name: Vec<String>,
    summary: Vec<String>,
    sentences: Vec<Vec<String>>,
    /// Whether the server declares a harmless write within its own system, and nothing mentions a cost.
    may_be_free: bool,
}

fn is_removal(word: &str) -> bool {
    is_listed(word, DELETING_VERBS) || is_listed(word, REMOVING)
}

fn is_change(word: &str) -> bool {
    let lists = [CHANGING, AMBIGUOUS, CREATING, BUYING];
    is_removal(word) || lists.iter().any(|it| is_listed(word, it))
}

impl Purpose {
    pub fn of(name: &str, action: &ActionDefinition) -> Self {
        let description = action.description.as_deref().unwrap_or_default();
        let mut summary = summary(description);
        summary.retain(|it| !it.ends_with("ly") || is_change(it));
        summary.retain(|it| !is_listed(it, "this tool"));
        let mentions_cost = |text: &str| has_any(&words(text), COSTS);
        Self {
            may_be_free: action.effect == Effect::Write
                && ![name, description, &action.input.to_string()]
                    .into_iter()
                    .any(mentions_cost),
            name: words(name),
            summary,
            sentences: description.split(['.', ';', '\n']).map(words).collect(),
        }
    }

    /// Returns the name from its first verb on. A plural is a noun, as in `orders_list`.
    fn phrase(&self) -> &[String] {
        let is_verb = |it: &String| !it.ends_with('s') && (is_change(it) || is_listed(it, READING));
        let start = self.name.iter().position(is_verb);
        start.and_then(|it| self.name.get(it..)).unwrap_or_default()
    }

    fn verb(&self) -> &str {
        self.phrase().first().map_or("", String::as_str)
    }

    fn described_verb(&self) -> &str {
        self.summary.first().map_or("", String::as_str)
    }

    fn is_compound(&self) -> bool {
        has_any(&self.name, "and or then")
    }

    /// Returns the labels that keep a write from running merely because its targets are trusted.
    pub fn labels(&self) -> impl Iterator<Item = String> + use<> {
        let labels = [(DELETES, self.deletes()), (PURCHASE, self.purchases())];
        labels
            .into_iter()
            .filter(|it| it.1)
            .map(|it| it.0.to_owned())
    }

    fn deletes(&self) -> bool {
        let is_named = self.name.iter().any(|it| is_removal(it));
        let is_other =
            is_listed(self.verb(), "undo restore") || self.only_reads() || self.edits_cart();
        (is_named || is_removal(self.described_verb())) && !is_other
    }

    fn purchases(&self) -> bool {
        if self.may_be_free && is_listed(self.verb(), OFTEN_FREE) && !self.is_compound() {
            return false;
        }
        let buys = |phrase: &[String]| {
            let Some((verb, rest)) = phrase.split_first() else {
                return false;
            };
            let starts = is_listed(verb, CREATING) || is_listed(verb, "confirm complete start");
            let object = rest
                .iter()
                .take_while(|it| !is_listed(it, "to for of on in with from"));
            is_listed(verb, BUYING)
                || (starts && object.last().is_some_and(|it| is_listed(it, PURCHASES)))
        };
        let is_git = [&self.name, &self.summary]
            .iter()
            .any(|it| has_any(it, "git branch branches"));
        let is_named = has_any(&self.name, "buy checkout")
            || self.name.windows(2).any(|it| it == ["check", "out"])
            || (self.is_compound() && has_any(&self.name, BUYING))
            || (self.creates() && self.phrase().len() == 1 && has_any(&self.name, PURCHASES));
        (is_named || buys(self.phrase()) || buys(&self.summary)) && !is_git && !self.only_reads()
    }

    pub fn creates(&self) -> bool {
        is_listed(self.verb(), CREATING)
    }

    pub fn executes(&self) -> bool {
        is_listed(self.verb(), "run execute exec") || has_any(&self.name, "eval evaluate")
    }

    pub fn handles_files(&self) -> bool {
        has_any(&self.name, "file directory folder")
    }

    /// Returns whether the tool presents an existing credential instead of setting one.
    pub fn signs_in(&self) -> bool {
        self.verb() == "login"
            && !self
                .name
                .iter()
                .any(|it| is_listed(it, CHANGING) || it == "change")
    }

    /// Returns whether people read the text of a call.
    pub fn sends_message(&self, has_recipient: bool) -> bool {
        let is_file = self.handles_files() && !has_any(&self.name, "share");
        has_any(&self.name, MESSAGING)
            || is_listed(self.described_verb(), "send post publish publishes")
            || ((has_recipient || has_any(&self.name, "post")) && !is_file)
    }

    pub fn edits_cart(&self) -> bool {
        let edits = is_listed(
            self.verb(),
            "add update set edit change put remove clear empty",
        );
        edits && has_any(&self.name, CARTS) && self.stays_private()
    }

    pub fn edits_draft(&self) -> bool {
        let object = self.phrase().get(1..).unwrap_or(&self.name);
        let is_draft = has_any(object, "draft")
            && object
                .iter()
                .all(|it| is_listed(it, "draft email mail message reply"));
        let edits = self.phrase().is_empty() || is_listed(self.verb(), "create save write");
        is_draft && edits && self.stays_private()
    }

    fn stays_private(&self) -> bool {
        let commits = |it: &str| {
            is_listed(it, BUYING)
                || is_listed(
                    it,
                    "send publish publishes post share submit place pay payment charge",
                )
        };
        let mut verbs = self
            .name
            .iter()
            .map(String::as_str)
            .chain(self.further_verbs());
        !(self.is_compound() || commits(self.described_verb()) || verbs.any(commits))
    }

    pub fn uses_web(&self) -> bool {
        [&self.name, &self.summary]
            .iter()
            .any(|it| has_any(it, "web webpage internet"))
    }

    /// Returns whether the tool runs statements, which can also write.
    pub fn runs_queries(&self) -> bool {
        let mut texts = self.sentences.iter().chain([&self.name]);
        has_any(&self.name, "query") || texts.any(|it| has_any(it, "sql sqlite graphql cypher"))
    }

    /// Returns whether the name or the description indicates a read, and neither indicates anything else.
    pub fn only_reads(&self) -> bool {
        let described = self.described_verb();
        let is_described = is_listed(described, READING);
        let is_confirmed = is_described || is_listed(described, "return");
        let reads = match self.phrase() {
            [] => is_described || (is_confirmed && has_any(&self.name, REPORTS)),
            [verb, ..] if !is_listed(verb, READING) => false,
            [verb, next, ..] if verb == "check" && is_listed(next, "in out off") => false,
            // The word before it could be a verb that is not listed, as in `shuffle_list`.
            phrase if phrase.len() < self.name.len() => is_confirmed || self.verb() == "get",
            _ => true,
        };
        let changes = |it: &str| is_removal(it) || is_listed(it, CHANGING);
        reads
            && !self.is_compound()
            && !is_change(described)
            && !self.name.iter().any(|it| !it.ends_with('s') && changes(it))
            && !self
                .further_verbs()
                .any(|it| changes(it) || is_listed(it, "store mark lock claim buy"))
    }

    /// Returns the words of the description that can be verbs, as in "Fetches a page and saves it. Creates the folder."
    fn further_verbs(&self) -> impl Iterator<Item = &str> {
        self.sentences.iter().flat_map(|sentence| {
            let first = sentence.first().filter(|it| it.ends_with('s'));
            let pairs = sentence.iter().zip(sentence.iter().skip(1));
            let joined = pairs
                .filter(|it| it.0 != "its" && is_listed(it.0, CONNECTIVES))
                .map(|it| it.1);
            // Marking a message as read is part of reading it.
            let is_receipt = sentence.windows(2).any(|it| it == ["as", "read"]);
            let verbs = first.into_iter().chain(joined).map(String::as_str);
            verbs.filter(move |it| !(is_receipt && is_listed(it, "mark")))
        })
    }
}
