//! The sizes of values as people type them: `256`, `64-1KiB`, or the mix `200:99%+50kB`.

use std::ops::RangeInclusive;

use qlab_loadgen::sizes::{ALL_PPM, PARTS_MAX, Part, ValueSizes, ValueSizesError};

use super::Scalar;

/// Range of a value's size in bytes; the smallest one holds a number that distinguishes writes.
const VALUE_BYTES: (i64, i64) = (8, 128 << 10);

const FORM: &str = "a mix is written as 200:99%+50kB: + joins the sizes, and one may take the rest";

pub(super) fn value_sizes(value: &Scalar) -> Result<ValueSizes, String> {
    let text = value.to_string();
    let sizes = match is_mix(&text) {
        true => ValueSizes::mix(parts(&text).map_err(|reason| format!("{reason}; {FORM}"))?),
        false => ValueSizes::uniform(bytes(&text)?),
    };
    sizes.map_err(|error| match error {
        ValueSizesError::Reversed => format!("{value} is no range: write the smaller size first"),
        ValueSizesError::Shares => format!("{value}: {error}; {FORM}"),
        _ => format!("{value}: {error}"),
    })
}

/// Whether it is more than one number.
pub(super) fn is_compound(text: &str) -> bool {
    is_mix(text) || range(text).is_some()
}

fn is_mix(text: &str) -> bool {
    text.trim().trim_start_matches('+').contains([':', '+'])
}

fn range(text: &str) -> Option<(&str, &str)> {
    text.split_once(['-', '–']).filter(|(smallest, _)| !smallest.trim().is_empty())
}

fn bytes(text: &str) -> Result<RangeInclusive<u32>, String> {
    let size = |text| Scalar::typed("value_bytes", text)?.whole(VALUE_BYTES);
    let (smallest, largest) = range(text).unwrap_or((text, text));
    Ok(size(smallest)?..=size(largest)?)
}

fn parts(text: &str) -> Result<Vec<Part>, String> {
    let (mut parts, mut rest) = (Vec::new(), None);
    for (place, piece) in text.split('+').enumerate() {
        if place == PARTS_MAX {
            return Err(ValueSizesError::TooMany.to_string());
        }
        if let Some((size, share)) = piece.split_once(':') {
            let ppm = (qlab_input::share(share)? * f64::from(ALL_PPM)).round() as u32;
            parts.push(Part { bytes: bytes(size)?, ppm });
        } else if rest.replace(bytes(piece)?).is_some() {
            return Err("two sizes have no share".to_owned());
        }
    }
    let ppm = parts.iter().fold(ALL_PPM, |left, part| left.saturating_sub(part.ppm));
    parts.extend(rest.map(|bytes| Part { bytes, ppm }));
    Ok(parts)
}

#[cfg(test)]
mod tests {
    use crate::plan::tests::{error, plan};

    #[test]
    fn a_mix_has_one_form_however_it_is_typed() {
        for (typed, normal) in [
            ("200:99%+50kB", "200:99%+50000"),
            ("50 kB: 1 % + 200 B", "200:99%+50000"),
            ("200:0.99+50kB:1%", "200:99%+50000"),
            ("1KiB+64-256:99.875%", "64-256:99.8750%+1024"),
        ] {
            let read = |text| plan(&format!("value_bytes = '{text}'")).unwrap().points.remove(0);
            assert_eq!(read(typed).all_switches()["value_mix"], normal);
            assert_eq!(read(typed), read(normal));
        }
    }

    #[test]
    fn an_impossible_mix_is_refused_with_its_cause() {
        for (typed, cause) in [
            ("200+50kB", "two sizes have no share"),
            ("200:99%", "together they must be 100%"),
            ("200:99+50kB", "together they must be 100%"),
            ("200:100%+50kB", "at least 0.0001%"),
            ("200:60%+300:60%+400", "together they must be 100%"),
            ("100-300:50%+200", "a size in common"),
            ("200:99%+1MB", "from 8 to 131072"),
            ("200:x+300", "is not a share"),
            ("200:99%+", "a mix is written as"),
            ("8:1%+9:1%+10:1%+11:1%+12:1%+13:1%+14:1%+15:1%+16", "at most 8 sizes"),
        ] {
            let error = error(&format!("value_bytes = '{typed}'"));
            assert!(error.contains(cause), "{typed}: {error}");
        }
    }
}
