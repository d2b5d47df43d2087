//! The one source of this crate's random values.

use rustls::crypto::GetRandomFailed;

/// Secret bytes from the system's generator. Only in a counted model do they follow from its seed.
pub(crate) fn bytes<const N: usize>() -> Result<[u8; N], GetRandomFailed> {
    if let Some(bytes) = qlab_os::model::seeded_bytes() {
        return Ok(bytes);
    }
    let mut bytes = [0; N];
    rustls::crypto::ring::default_provider().secure_random.fill(&mut bytes)?;
    Ok(bytes)
}
