//! The operations that visit every bucket of a latency histogram. Reading a stored run consists mostly of them.
//!
//! A generic function is compiled with its caller, and `qlab-report` is not optimised. These functions have no type parameters, so they
//! are compiled here.

use hdrhistogram::serialization::{
    DeserializeError, Deserializer, Serializer, V2DeflateSerializeError, V2DeflateSerializer,
};
use hdrhistogram::{AdditionError, Histogram};

/// Reads a histogram in the format V2, compressed or not.
pub fn decode(mut bytes: &[u8]) -> Result<Histogram<u64>, DeserializeError> {
    Deserializer::new().deserialize(&mut bytes)
}

/// Writes a histogram in the compressed format V2.
pub fn encode(histogram: &Histogram<u64>) -> Result<Vec<u8>, V2DeflateSerializeError> {
    let mut bytes = Vec::new();
    V2DeflateSerializer::new().serialize(histogram, &mut bytes)?;
    Ok(bytes)
}

/// [`Clone::clone`].
pub fn copy(histogram: &Histogram<u64>) -> Histogram<u64> {
    histogram.clone()
}

/// The same values with `digits` significant digits, in a histogram that grows.
///
/// # Panics
/// With more than five digits.
pub fn round(histogram: &Histogram<u64>, digits: u8) -> Histogram<u64> {
    // A histogram that is read from a log does not grow. It needs the original bounds to be merged with others.
    let mut rounded =
        Histogram::new_with_bounds(histogram.low(), histogram.high(), digits).expect("the bounds are valid");
    rounded.auto(true);
    rounded.add(histogram).expect("the histogram grows");
    rounded
}

/// [`Histogram::add`].
pub fn add(sum: &mut Histogram<u64>, part: &Histogram<u64>) -> Result<(), AdditionError> {
    sum.add(part)
}

/// [`Histogram::value_at_quantile`].
pub fn value_at_quantile(histogram: &Histogram<u64>, quantile: f64) -> u64 {
    histogram.value_at_quantile(quantile)
}
