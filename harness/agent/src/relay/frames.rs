//! Finds the boundaries of messages in a stream.

use crate::{Frame, Length};

const MESSAGE_BYTES_MAX: u64 = 64 << 20;

/// The length of the first message, if all of it has arrived. Without framing, all bytes are one
/// message. Returns an invalid length as the error.
pub(super) fn first_length(frame: Option<Frame>, received: &[u8]) -> Result<Option<usize>, u64> {
    let Some(frame) = frame else {
        return Ok((!received.is_empty()).then_some(received.len()));
    };
    let size = match frame.length {
        Length::U16Le | Length::U16Be => 2,
        Length::U24Le | Length::U24Be => 3,
        Length::U32Le | Length::U32Be => 4,
        Length::U64Le | Length::U64Be => 8,
    };
    let header = usize::from(frame.at) + size;
    let Some(field) = received.get(header - size..header) else {
        return Ok(None);
    };
    let append = |number: u64, byte: &u8| number << 8 | u64::from(*byte);
    let number = match frame.length {
        Length::U16Le | Length::U24Le | Length::U32Le | Length::U64Le => {
            field.iter().rfold(0, append)
        }
        _ => field.iter().fold(0, append),
    };
    let length = number.saturating_add(frame.plus.into());
    if !(header as u64..=MESSAGE_BYTES_MAX).contains(&length) {
        return Err(length);
    }
    Ok((length as usize <= received.len()).then_some(length as usize))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_complete_when_its_last_byte_arrives() {
        let frame = |length, plus| {
            Some(Frame {
                length,
                at: 1,
                plus,
            })
        };
        let stream = b"T\x00\x02abT";
        for end in 0..=stream.len() {
            let length = first_length(frame(Length::U16Be, 3), &stream[..end]);
            assert_eq!(length, Ok((end >= 5).then_some(5)));
        }
        assert_eq!(
            first_length(frame(Length::U24Le, 4), b"T\x01\0\0ab"),
            Ok(Some(5))
        );
        assert_eq!(first_length(frame(Length::U16Le, 0), b"T\0\0"), Err(0));
        assert_eq!(
            first_length(frame(Length::U64Le, 9), &[255; 9]),
            Err(u64::MAX)
        );
    }
}
