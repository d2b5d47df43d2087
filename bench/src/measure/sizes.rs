//! The figures of a row for each part of a mix of value sizes.

use qlab_loadgen::recorder::Recorder;
use qlab_loadgen::sizes::{ALL_PPM, ValueSizes};
use qlab_report::Quantiles;
use qlab_report::format::by_size::AtSize;
use qlab_report::format::quantiles::samples;

/// None unless the values are a mix.
pub(super) fn figures(sizes: &ValueSizes, recorder: &Recorder, per_request: Option<f64>) -> Vec<AtSize> {
    let mut figures = Vec::new();
    for (place, part) in sizes.parts().iter().enumerate().filter(|_| sizes.is_mix()) {
        let response = recorder.response_of_size(place);
        figures.push(AtSize {
            smallest_bytes: *part.bytes.start(),
            largest_bytes: *part.bytes.end(),
            share: f64::from(part.ppm) / f64::from(ALL_PPM),
            response_ns: response
                .map(|it| Quantiles::of_samples(it, samples(it.len(), per_request)))
                .unwrap_or_default(),
        });
    }
    figures
}
