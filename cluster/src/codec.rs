//! A protobuf codec for gRPC with small buffers.
//!
//! tonic's own codec allocates 8 KiB for each direction of each call. A call here has a few hundred
//! bytes, and allocating and freeing those buffers took 5% of a leader's CPU time. The wire format
//! is the same.

use std::marker::PhantomData;

use prost::Message;
use tonic::Status;
use tonic::codec::{BufferSettings, DecodeBuf, Decoder, EncodeBuf, Encoder};

/// The initial size of a send buffer: enough for the answer to a write.
const BUFFER_SIZE: usize = 64;
/// Stream messages that are ready at the same time are batched, up to this many bytes.
const YIELD_THRESHOLD: usize = 32 << 10;

/// The codec of all services.
pub struct Codec<A, B> {
    both: PhantomData<(A, B)>,
}

impl<A, B> Default for Codec<A, B> {
    fn default() -> Codec<A, B> {
        Codec { both: PhantomData }
    }
}

impl<A, B> tonic::codec::Codec for Codec<A, B>
where
    A: Message + 'static,
    B: Message + Default + 'static,
{
    type Encode = A;
    type Decode = B;
    type Encoder = Encode<A>;
    type Decoder = Decode<B>;

    fn encoder(&mut self) -> Encode<A> {
        Encode { message: PhantomData }
    }

    fn decoder(&mut self) -> Decode<B> {
        Decode { message: PhantomData }
    }
}

/// Encodes messages.
pub struct Encode<A> {
    message: PhantomData<A>,
}

impl<A: Message> Encoder for Encode<A> {
    type Item = A;
    type Error = Status;

    fn encode(&mut self, message: A, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.reserve(message.encoded_len());
        message.encode(buffer).map_err(|error| Status::internal(error.to_string()))
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_SIZE, YIELD_THRESHOLD)
    }
}

/// Decodes messages. `bytes` fields share the memory of the received message.
pub struct Decode<B> {
    message: PhantomData<B>,
}

impl<B: Message + Default> Decoder for Decode<B> {
    type Item = B;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<B>, Status> {
        B::decode(buffer).map(Some).map_err(|error| Status::internal(error.to_string()))
    }

    /// Allocates nothing until the first bytes have arrived, and then as much as needed.
    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(0, YIELD_THRESHOLD)
    }
}
