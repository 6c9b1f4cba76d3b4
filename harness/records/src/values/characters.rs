//! Names the characters that make a wrong text look right. They come with text that was copied from a web page or a
//! document.

/// A character that is invisible, or looks like one of ASCII.
#[derive(Clone, Copy, Debug)]
pub struct Lookalike {
    character: char,
    name: &'static str,
    /// What was probably meant. `None` if the character takes no room.
    meant: Option<&'static str>,
}

impl Lookalike {
    /// Recognises a character that is invisible or looks like another. `meant` says what the user probably wanted.
    pub(crate) fn of(character: char) -> Option<Self> {
        const SPACE: Option<&str> = Some("a plain space");
        let (name, meant) = match character {
            '\u{a0}' | '\u{2007}' | '\u{202f}' => ("a no-break space", SPACE),
            '\u{85}' | '\u{2028}' | '\u{2029}' => ("an invisible line separator", None),
            _ if character.is_whitespace() && !character.is_ascii() => ("an unusual space", SPACE),
            '\u{feff}' => ("an invisible byte order mark", None),
            '\u{ad}' => ("an invisible soft hyphen", None),
            '\u{200b}' => ("an invisible zero-width space", None),
            '\u{34f}'
            | '\u{61c}'
            | '\u{180e}'
            | '\u{2800}'
            | '\u{3164}'
            | '\u{200c}'..='\u{200f}'
            | '\u{202a}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}'
            | '\u{fe00}'..='\u{fe0f}'
            | '\u{e0000}'..='\u{e01ef}' => ("an invisible character", None),
            '\t' | '\n' => return None,
            _ if character.is_control() => ("an invisible control character", None),
            '\u{201c}'..='\u{201f}' | '\u{2033}' | '«' | '»' => {
                ("a typographic quote", Some("`\"`"))
            }
            '\u{2018}'..='\u{201b}' | '\u{2032}' | '´' | '\u{2bc}' => {
                ("a typographic quote", Some("`'`"))
            }
            '\u{2010}'..='\u{2015}' | '\u{2212}' => ("a typographic dash", Some("`-` or `--`")),
            '\u{ff01}'..='\u{ff5e}' => ("a full-width character", Some("the plain one")),
            '\u{fb00}'..='\u{fb06}' => ("a ligature", Some("single letters")),
            '\u{370}'..='\u{3ff}' => ("a Greek letter", Some("a Latin one")),
            '\u{400}'..='\u{4ff}' => ("a Cyrillic letter", Some("a Latin one")),
            _ => return None,
        };
        Some(Self { character, name, meant })
    }

    /// Returns the first such character in the words that a message quotes in backticks. A word in another alphabet
    /// deceives nobody, so it counts only if it also has Latin letters.
    pub fn quoted_in(message: &str) -> Option<Self> {
        let words = message.split('`').skip(1).step_by(2).flat_map(|quoted| quoted.split(' '));
        let mut characters = words.flat_map(|word| {
            let is_latin = word.contains(|c: char| c.is_ascii_alphabetic());
            word.chars().filter(move |c| !c.is_control() && (is_latin || !c.is_alphabetic()))
        });
        characters.find_map(Self::of)
    }

    /// Returns the first character in a line of output that looks like a space or like nothing, or a dash that begins
    /// a word, as an option does.
    pub fn hidden_in(line: &str) -> Option<Self> {
        let is_option = |at: usize, dash: char| {
            !line[..at].ends_with(char::is_alphanumeric)
                && line[at + dash.len_utf8()..].starts_with(|c: char| c.is_ascii_alphabetic())
        };
        for (at, c) in line.char_indices().filter(|(_, c)| !c.is_control()) {
            let Some(lookalike) = Self::of(c) else { continue };
            let is_dash = matches!(c, '\u{2010}'..='\u{2015}' | '\u{2212}');
            // Emoji contain joiners and variation selectors.
            let is_emoji = matches!(c, '\u{200d}' | '\u{fe0f}');
            let is_invisible = lookalike.meant.is_none() && !is_emoji;
            if c.is_whitespace() || is_invisible || (is_dash && is_option(at, c)) {
                return Some(lookalike);
            }
        }
        None
    }

    /// Returns the name with the code point, such as `a no-break space (U+00A0)`.
    pub fn name(self) -> String {
        format!("{} (U+{:04X})", self.name, u32::from(self.character))
    }

    pub fn remedy(self) -> String {
        self.meant.map_or("delete it".to_owned(), |meant| format!("type {meant} instead"))
    }
}

#[cfg(test)]
mod tests {
    use super::Lookalike;

    #[test]
    fn only_deceptive_characters_of_a_message_are_named() {
        let quoted = |text| Lookalike::quoted_in(text).map(Lookalike::name);
        assert_eq!(quoted("unknown `p\u{430}use`").unwrap(), "a Cyrillic letter (U+0430)");
        assert_eq!(
            quoted("`a` or `kill\u{200b}`").unwrap(),
            "an invisible zero-width space (U+200B)"
        );
        assert_eq!(
            quoted("“a” – `\u{43d}\u{435}\u{442}` `café`"),
            None,
            "Russian words, accents and punctuation outside backticks deceive nobody"
        );

        let hidden = |text| Lookalike::hidden_in(text).map(Lookalike::name);
        assert_eq!(hidden("sh: db\u{a0}-v: not found").unwrap(), "a no-break space (U+00A0)");
        assert_eq!(hidden("unknown option '–port'").unwrap(), "a typographic dash (U+2013)");
        assert_eq!(
            hidden("\u{1b}[31m“a” – n1–n3"),
            None,
            "colours, and typography in running text, are harmless"
        );
    }
}
