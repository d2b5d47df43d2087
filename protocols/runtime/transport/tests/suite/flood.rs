//! A flood of first packets whose senders never complete a connection.

/// What every server must accept at least (RFC 9000 §14.1).
const FIRST_PACKET_BYTES: usize = 1200;

/// An `Initial` packet of QUIC version 1 with connection ids of its own and noise for contents. A server finds that out only after
/// it has derived keys.
pub(crate) fn first_packet(number: u32) -> Vec<u8> {
    let noise =
        |at: usize| (number.wrapping_mul(2_654_435_761).rotate_left(at as u32 % 32) ^ at as u32) as u8;
    let mut packet: Vec<u8> = (0..FIRST_PACKET_BYTES).map(noise).collect();
    // Initial, version 1, ids of 8 bytes each, no token, and the length of the rest as a number of two bytes.
    packet[0] = 0xc0 | packet[0] & 0x0f;
    packet[1..6].copy_from_slice(&[0, 0, 0, 1, 8]);
    packet[6..10].copy_from_slice(&number.to_be_bytes());
    packet[14] = 8;
    packet[23] = 0;
    let length = 0x4000 | (FIRST_PACKET_BYTES - 26) as u16;
    packet[24..26].copy_from_slice(&length.to_be_bytes());
    packet
}
