//! The names of sites, from those that tables show: `South America (São Paulo) sa-east-1`.

use crate::plan::scalar::plain_name;

/// Latin letters with accents, and how names have them.
#[rustfmt::skip]
const ACCENTS: [(&str, &str); 21] = [
    ("àáâãäåāăą", "a"), ("æ", "ae"), ("çćč", "c"), ("ðďđ", "d"), ("èéêëēėęě", "e"), ("ğģ", "g"), ("ìíîïīįı", "i"),
    ("ķ", "k"), ("ļľł", "l"), ("ñńņň", "n"), ("òóôõöøōő", "o"), ("œ", "oe"), ("ř", "r"), ("śşšș", "s"),
    ("ß", "ss"), ("ţťț", "t"), ("þ", "th"), ("ùúûüūůűų", "u"), ("ŵ", "w"), ("ýÿ", "y"), ("źżž", "z"),
];
/// Accents that are characters of their own, as macOS stores them.
const COMBINING: std::ops::RangeInclusive<char> = '\u{300}'..='\u{36f}';

/// The name of a site as results have it: its words in lower case and without accents, with dashes between them.
pub(in crate::plan) fn site_name(shown: &str) -> String {
    let plain = plain_name(shown);
    if plain.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') {
        return plain;
    }
    let unaccented = |c: char| {
        ACCENTS
            .iter()
            .find(|(accented, _)| accented.contains(c))
            .map_or_else(|| c.to_string(), |(_, letters)| (*letters).to_owned())
    };
    let plain: String = plain.chars().filter(|c| !COMBINING.contains(c)).map(unaccented).collect();
    Vec::from_iter(plain.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())).join("-")
}

/// The parts of a name before, in and after its brackets; none if it has only one part.
pub(super) fn short_names(shown: &str) -> impl Iterator<Item = String> {
    let whole = site_name(shown);
    shown
        .split(['(', ')', '[', ']', ','])
        .map(site_name)
        .filter(move |part| !part.is_empty() && *part != whole)
}
