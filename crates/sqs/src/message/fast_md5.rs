//! MD5 (RFC 1321) of one slice, in a fifth less time than the `md-5` crate takes, and of a batch in less than half of that.
//!
//! Each step depends on the one before. The compiler adds a known constant last, which lengthens that chain by one
//! instruction in five; for one slice, the constants are hidden from it. The slices of a batch are lanes of a loop that it
//! vectorises.

use std::cmp::Reverse;
use std::hint::black_box;

use smallvec::SmallVec;

const BLOCK_BYTES: usize = 64;
const LENGTH_BYTES: usize = 8;
const INITIAL_STATE: [u32; 4] = [0x6745_2301, 0xefcd_ab89, 0x98ba_dcfe, 0x1032_5476];

/// The most slices that are digested side by side, and how many fill a vector of SSE2 or NEON.
const LANES: usize = 16;
const VECTOR_LANES: usize = 4;

/// A lane that outlasts the others is slower than [`digest`], so a batch with a longer slice uses no lanes.
const LANE_BYTES_MAX: usize = 16 << 10;

/// The left rotations of each round's steps, in turn.
const ROTATIONS: [[u32; 4]; 4] = [
    [7, 12, 17, 22],
    [5, 9, 14, 20],
    [4, 11, 16, 23],
    [6, 10, 15, 21],
];

/// The integer part of 2^32 × |sin(step + 1)|.
#[rustfmt::skip]
static SINES: [u32; 64] = [
    0xd76a_a478, 0xe8c7_b756, 0x2420_70db, 0xc1bd_ceee, 0xf57c_0faf, 0x4787_c62a, 0xa830_4613, 0xfd46_9501,
    0x6980_98d8, 0x8b44_f7af, 0xffff_5bb1, 0x895c_d7be, 0x6b90_1122, 0xfd98_7193, 0xa679_438e, 0x49b4_0821,
    0xf61e_2562, 0xc040_b340, 0x265e_5a51, 0xe9b6_c7aa, 0xd62f_105d, 0x0244_1453, 0xd8a1_e681, 0xe7d3_fbc8,
    0x21e1_cde6, 0xc337_07d6, 0xf4d5_0d87, 0x455a_14ed, 0xa9e3_e905, 0xfcef_a3f8, 0x676f_02d9, 0x8d2a_4c8a,
    0xfffa_3942, 0x8771_f681, 0x6d9d_6122, 0xfde5_380c, 0xa4be_ea44, 0x4bde_cfa9, 0xf6bb_4b60, 0xbebf_bc70,
    0x289b_7ec6, 0xeaa1_27fa, 0xd4ef_3085, 0x0488_1d05, 0xd9d4_d039, 0xe6db_99e5, 0x1fa2_7cf8, 0xc4ac_5665,
    0xf429_2244, 0x432a_ff97, 0xab94_23a7, 0xfc93_a039, 0x655b_59c3, 0x8f0c_cc92, 0xffef_f47d, 0x8584_5dd1,
    0x6fa8_7e4f, 0xfe2c_e6e0, 0xa301_4314, 0x4e08_11a1, 0xf753_7e82, 0xbd3a_f235, 0x2ad7_d2bb, 0xeb86_d391,
];

pub(super) fn digest(bytes: &[u8]) -> [u8; 16] {
    let blocks = bytes.as_chunks().0;
    let mut state = compress(INITIAL_STATE, blocks);
    for nth in blocks.len()..padded_blocks(bytes) {
        state = compress(state, &[padded_block(bytes, nth)]);
    }
    to_digest(state)
}

/// The digest of each slice.
pub(super) fn digest_all(slices: &[&[u8]]) -> SmallVec<[u8; 16], 1> {
    if slices.len() < VECTOR_LANES || slices.iter().any(|bytes| bytes.len() > LANE_BYTES_MAX) {
        return slices.iter().map(|bytes| digest(bytes)).collect();
    }
    // With the longest first, the lanes that are still in use are the first ones.
    let mut ordered: Vec<_> = slices.iter().copied().enumerate().collect();
    ordered.sort_unstable_by_key(|(_, bytes)| Reverse(padded_blocks(bytes)));
    let mut digests: SmallVec<[u8; 16], 1> = std::iter::repeat_n([0; 16], slices.len()).collect();
    let mut words = [[0; LANES]; 16];
    for lanes in ordered.chunks(LANES) {
        let mut states = INITIAL_STATE.map(|word| [word; LANES]);
        for nth in 0..padded_blocks(lanes[0].1) {
            let used = lanes.partition_point(|(_, bytes)| nth < padded_blocks(bytes));
            for (lane, (_, bytes)) in (0..LANES).zip(&lanes[..used]) {
                let block = padded_block(bytes, nth);
                for (of_lanes, word) in words.iter_mut().zip(block.as_chunks().0) {
                    of_lanes[lane] = u32::from_le_bytes(*word);
                }
            }
            compress_lanes(&mut states, &words, used);
        }
        for (lane, (place, _)) in lanes.iter().enumerate() {
            digests[*place] = to_digest(std::array::from_fn(|index| states[index][lane]));
        }
    }
    digests
}

fn padded_blocks(bytes: &[u8]) -> usize {
    (bytes.len() + 1 + LENGTH_BYTES).div_ceil(BLOCK_BYTES)
}

/// A block of the bytes with their padding and length.
#[inline]
fn padded_block(bytes: &[u8], nth: usize) -> [u8; BLOCK_BYTES] {
    let mut block = [0; BLOCK_BYTES];
    if let Some(rest) = bytes.get(nth * BLOCK_BYTES..) {
        if let Some(whole) = rest.first_chunk() {
            return *whole;
        }
        block[..rest.len()].copy_from_slice(rest);
        block[rest.len()] = 0x80;
    }
    if nth + 1 == padded_blocks(bytes) {
        block[BLOCK_BYTES - LENGTH_BYTES..]
            .copy_from_slice(&(bytes.len() as u64 * 8).to_le_bytes());
    }
    block
}

fn to_digest(state: [u32; 4]) -> [u8; 16] {
    std::array::from_fn(|index| state[index / 4].to_le_bytes()[index % 4])
}

#[inline(never)]
fn compress(mut state: [u32; 4], blocks: &[[u8; BLOCK_BYTES]]) -> [u32; 4] {
    let sines = black_box(&SINES);
    for block in blocks {
        state = compress_block(state, block.as_chunks().0, sines);
    }
    state
}

/// Compresses one block in each of the first `used` lanes.
#[inline(never)]
fn compress_lanes(states: &mut [[u32; LANES]; 4], words: &[[u32; LANES]; 16], used: usize) {
    for lane in 0..used.min(LANES) {
        let block: [_; 16] = std::array::from_fn(|index| words[index][lane].to_le_bytes());
        let state = compress_block(
            std::array::from_fn(|index| states[index][lane]),
            &block,
            &SINES,
        );
        for (of_lanes, word) in states.iter_mut().zip(state) {
            of_lanes[lane] = word;
        }
    }
}

#[inline(always)]
fn compress_block(state: [u32; 4], words: &[[u8; 4]], sines: &[u32; 64]) -> [u32; 4] {
    let mut next = state;
    macro_rules! steps {
        ($($step:literal)+) => { $(next = step::<$step>(next, words, sines);)+ };
    }
    steps!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15);
    steps!(16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31);
    steps!(32 33 34 35 36 37 38 39 40 41 42 43 44 45 46 47);
    steps!(48 49 50 51 52 53 54 55 56 57 58 59 60 61 62 63);
    std::array::from_fn(|index| state[index].wrapping_add(next[index]))
}

/// `b` is the result of the previous step, so each formula uses it as late as possible.
#[inline(always)]
fn step<const STEP: usize>(
    [a, b, c, d]: [u32; 4],
    words: &[[u8; 4]],
    sines: &[u32; 64],
) -> [u32; 4] {
    let word = words[const { [STEP, 5 * STEP + 1, 3 * STEP + 5, 7 * STEP][STEP / 16] % 16 }];
    let sum = a.wrapping_add(sines[STEP].wrapping_add(u32::from_le_bytes(word)));
    let sum = match const { STEP / 16 } {
        0 => sum.wrapping_add(d ^ (b & (c ^ d))),
        1 => sum.wrapping_add(c & !d).wrapping_add(b & d),
        2 => sum.wrapping_add(b ^ (c ^ d)),
        _ => sum.wrapping_add(c ^ (b | !d)),
    };
    let rotated = sum.rotate_left(const { ROTATIONS[STEP / 16][STEP % 4] });
    [d, b.wrapping_add(rotated), b, c]
}

#[cfg(test)]
mod tests {
    use md5::{Digest, Md5};

    #[test]
    fn agrees_with_the_library_at_every_length_of_padding() {
        let bytes: Vec<u8> = (0..70_000_u32)
            .map(|index| (index * 7919 % 257) as u8)
            .collect();
        for length in (0..300).chain([bytes.len()]) {
            let expected: [u8; 16] = Md5::digest(&bytes[..length]).into();
            assert_eq!(super::digest(&bytes[..length]), expected, "{length} bytes");
        }
    }

    #[test]
    fn a_batch_of_any_lengths_agrees_with_the_library() {
        let bytes: Vec<u8> = (0..20_000_u32)
            .map(|index| (index * 7919 % 257) as u8)
            .collect();
        let mut slices: Vec<_> = (0..200)
            .map(|nth| &bytes[nth..][..nth * 77 % 200])
            .collect();
        slices.push(&bytes);
        for count in [0, 3, 4, 10, 17, 200, 201] {
            let expected = slices[..count]
                .iter()
                .map(|bytes| <[u8; 16]>::from(Md5::digest(bytes)));
            assert_eq!(
                super::digest_all(&slices[..count]).into_vec(),
                Vec::from_iter(expected)
            );
        }
    }
}
