//! An axis: its range, its scale, and its labels.

use std::ops::Range;

/// What an axis shows, and how its numbers are written.
#[derive(Clone, Debug)]
pub(crate) struct Axis {
    pub(crate) title: String,
    form: fn(f64) -> String,
    range: Range<f64>,
    is_logarithmic: bool,
    /// The labels, unless they follow from the range.
    labels: Option<Vec<(f64, String)>>,
}

impl Axis {
    pub(crate) fn linear(title: impl Into<String>, form: fn(f64) -> String, range: Range<f64>) -> Self {
        let range = if range.is_empty() { range.start..range.start + 1.0 } else { range };
        Self { title: title.into(), form, range, is_logarithmic: false, labels: None }
    }

    /// A linear axis from 0 to a little beyond these values.
    pub(crate) fn from_zero(
        title: impl Into<String>,
        form: fn(f64) -> String,
        values: impl Iterator<Item = f64>,
    ) -> Self {
        Self::linear(title, form, 0.0..1.05 * values.fold(0.0, f64::max))
    }

    /// A logarithmic axis with a margin around those of these values that are positive.
    pub(crate) fn logarithmic(
        title: impl Into<String>,
        form: fn(f64) -> String,
        values: impl Iterator<Item = f64>,
    ) -> Self {
        let ends = values.filter(|value| *value > 0.0).map(|value| (value, value));
        let (min, max) = ends.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))).unwrap_or((1.0, 1.0));
        Self { is_logarithmic: true, ..Self::linear(title, form, min * 0.8..max * 1.25) }
    }

    /// With these labels, as far as they have room.
    pub(crate) fn labelled(self, labels: Vec<(f64, String)>) -> Self {
        Self { labels: Some(labels), ..self }
    }

    /// With labels at these values, as far as they have room.
    pub(crate) fn labelled_at(self, values: impl Iterator<Item = f64>) -> Self {
        let labels = values.map(|value| (value, (self.form)(value))).collect();
        self.labelled(labels)
    }

    /// The direction in which a value has left the range: 1 beyond its end, and -1 before its start.
    pub(super) fn exit(&self, value: f64) -> Option<i32> {
        (value > self.range.end).then_some(1).or((value < self.range.start).then_some(-1))
    }

    pub(super) fn written(&self, value: f64) -> String {
        (self.form)(value)
    }

    /// The place of a value on an axis of this length. One outside the range is at its edge.
    pub(super) fn place(&self, value: f64, length: i32) -> i32 {
        let scaled = |value: f64| if self.is_logarithmic { value.ln() } else { value };
        let [start, end, value] =
            [self.range.start, self.range.end, value.clamp(self.range.start, self.range.end)].map(scaled);
        (f64::from(length) * (value - start) / (end - start)).round() as i32
    }

    /// The labels with their places on an axis of this length. `room` is what a label takes along it; no two overlap.
    pub(super) fn labels(&self, length: i32, room: impl Fn(&str) -> i32) -> Vec<(i32, String)> {
        let written =
            |values: Vec<f64>| values.into_iter().map(|value| (value, (self.form)(value))).collect();
        let all: Vec<(f64, String)> = match &self.labels {
            Some(labels) => labels.clone(),
            None if self.is_logarithmic => written(log_labels(&self.range)),
            None => written(linear_labels(&self.range, (length / 45).clamp(4, 8))),
        };
        let placed: Vec<(i32, String)> =
            all.into_iter().map(|(value, text)| (self.place(value, length), text)).collect();
        let every = |stride: usize| placed.iter().step_by(stride);
        let fits = |stride: &usize| {
            every(*stride)
                .zip(every(*stride).skip(1))
                .all(|(a, b)| 2 * (b.0 - a.0) >= room(&a.1) + room(&b.1))
        };
        every((1..).find(fits).expect("one label fits")).cloned().collect()
    }
}

/// Round numbers, with at most `steps` steps between them.
fn linear_labels(range: &Range<f64>, steps: i32) -> Vec<f64> {
    let least = (range.end - range.start) / f64::from(steps);
    let round = [1.0, 2.0, 5.0, 10.0].map(|factor| factor * 10_f64.powf(least.log10().floor()));
    let step = round.into_iter().find(|step| *step >= least).unwrap_or(least);
    let multiples = (range.start / step).ceil() as i64..=(range.end / step + 1e-9).floor() as i64;
    multiples.map(|multiple| multiple as f64 * step).collect()
}

/// Powers of ten, and round numbers between them if there would be fewer than three.
fn log_labels(range: &Range<f64>) -> Vec<f64> {
    let labels = |factors: &[f64]| -> Vec<f64> {
        let decades =
            (range.start.log10().floor() as i32).max(-9)..=(range.end.log10().floor() as i32).min(18);
        let all = decades.flat_map(|decade| factors.iter().map(move |factor| factor * 10_f64.powi(decade)));
        all.filter(|label| range.contains(label)).collect()
    };
    let coarse = [&[1.0][..], &[1.0, 2.0, 5.0]].into_iter().map(labels).find(|labels| labels.len() >= 3);
    coarse.unwrap_or_else(|| labels(&[1.0, 1.2, 1.5, 2.0, 2.5, 3.0, 4.0, 5.0, 6.0, 8.0]))
}

/// A number without a unit and without needless digits.
pub(super) fn plain(value: f64) -> String {
    ((value * 1e6).round() / 1e6).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_logarithmic_axis_has_labels_although_its_range_has_no_power_of_ten() {
        assert_eq!(log_labels(&(0.5..200.0)), [1.0, 10.0, 100.0]);
        assert_eq!(log_labels(&(12.8..41.0)), [15.0, 20.0, 25.0, 30.0, 40.0]);
    }

    #[test]
    fn labels_that_would_collide_are_left_out() {
        let axis = Axis::linear("", plain, 0.0..0.8);
        let texts =
            |room| Vec::from_iter(axis.labels(400, |_| room).into_iter().map(|(_, text)| text)).join(" ");
        assert_eq!(
            (&texts(50)[..], &texts(51)[..]),
            ("0 0.1 0.2 0.3 0.4 0.5 0.6 0.7 0.8", "0 0.2 0.4 0.6 0.8")
        );
    }
}
