//! A trie of the words in the phrases. A lookup usually ends after a letter or two.

/// Numbers a set of words, and finds those that a text starts with.
pub struct Vocabulary {
    /// The root is first.
    nodes: Vec<Node>,
}

#[derive(Default)]
struct Node {
    /// The index of the node for each next byte, sorted by byte.
    children: Vec<(u8, usize)>,
    /// The number of the word that ends here.
    word: Option<usize>,
}

/// A word at the start of a text.
#[derive(Clone, Copy)]
pub struct Prefix {
    pub word: usize,
    pub bytes: usize,
}

impl Vocabulary {
    /// Builds the trie, numbering the words from 0.
    pub fn new<'a>(words: impl Iterator<Item = &'a String>) -> Self {
        let mut nodes = vec![Node::default()];
        for (number, word) in words.enumerate() {
            let end = word.bytes().try_fold(0, |at: usize, byte| {
                let next = nodes.len();
                let node = nodes.get_mut(at)?;
                if let Some(child) = node.child(byte) {
                    return Some(child);
                }
                node.children.push((byte, next));
                node.children.sort_unstable();
                nodes.push(Node::default());
                Some(next)
            });
            if let Some(node) = end.and_then(|at| nodes.get_mut(at)) {
                node.word = Some(number);
            }
        }
        Self { nodes }
    }

    /// Returns the longest word that `text` starts with.
    pub fn longest_prefix(&self, text: &str) -> Option<Prefix> {
        let mut node = self.nodes.first()?;
        let mut longest = None;
        for (bytes, byte) in (1..).zip(text.bytes()) {
            let Some(child) = node.child(byte) else {
                break;
            };
            node = self.nodes.get(child)?;
            longest = node.word.map(|word| Prefix { word, bytes }).or(longest);
        }
        longest
    }

    pub fn contains(&self, word: &str) -> bool {
        self.longest_prefix(word)
            .is_some_and(|it| it.bytes == word.len())
    }
}

impl Node {
    fn child(&self, byte: u8) -> Option<usize> {
        let found = self.children.iter().find(|(it, _)| *it >= byte);
        found.filter(|(it, _)| *it == byte).map(|(_, child)| *child)
    }
}
