//! Spans of time, joined where they overlap.

use std::ops::Range;

pub(super) struct Timeline {
    /// Without overlaps and in order, each with the length of those before it.
    spans: Vec<(Range<u64>, u64)>,
}

impl Timeline {
    pub(super) fn of<'a>(spans: impl Iterator<Item = &'a Range<u64>>) -> Self {
        let mut all = Vec::from_iter(spans);
        all.sort_by_key(|span| span.start);
        let (mut spans, mut end_ns, mut before_ns) = (Vec::new(), 0, 0);
        for span in all {
            if span.end > end_ns {
                let start_ns = span.start.max(end_ns);
                spans.push((start_ns..span.end, before_ns));
                (end_ns, before_ns) = (span.end, before_ns + span.end - start_ns);
            }
        }
        Self { spans }
    }

    /// The part of a time that lies within its spans.
    pub(super) fn covered_ns(&self, time: Range<u64>) -> u64 {
        self.before_ns(time.end) - self.before_ns(time.start)
    }

    pub(super) fn into_spans(self) -> Vec<Range<u64>> {
        self.spans.into_iter().map(|(span, _)| span).collect()
    }

    fn before_ns(&self, at_ns: u64) -> u64 {
        let begun = &self.spans[..self.spans.partition_point(|(span, _)| span.start < at_ns)];
        begun.last().map_or(0, |(span, before_ns)| before_ns + span.end.min(at_ns) - span.start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_spans_count_once() {
        let timeline = Timeline::of([30..40, 10..20, 15..25, 16..18].iter());
        assert_eq!([0..100, 12..35, 25..30].map(|time| timeline.covered_ns(time)), [25, 18, 0]);
    }
}
