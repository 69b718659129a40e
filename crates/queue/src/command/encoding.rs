//! The encoding of operations.

use super::Operation;
use crate::Deliver;
use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, variants};

const RECEIVE: u8 = 2;

/// Adds the byte limit to the fields of [`RECEIVE`].
const LIMITED_RECEIVE: u8 = 30;

const DELIVER: u8 = 13;

/// Adds the preceding item to the fields of [`DELIVER`].
const PIPELINED_DELIVER: u8 = 32;

/// Adds the preceding item, the split and the pasts to the fields of [`DELIVER`].
const DELIVER_AFTER_A_CHANGE: u8 = 34;

variants!(Operation {
    1 => Send { messages },
    3 => Delete { handles },
    4 => ChangeVisibility { changes },
    5 => ReturnUnread { receive, deliveries },
    6 => PutDescriptor(descriptor),
    7 => Housekeep,
    8 => AskEmpty,
    9 => MoveBack { task, max },
    10 => Remove { messages },
    11 => Move { target, messages },
    12 => Publish(publish),
    14 => Trim { taken },
    15 => Abandon { destination, taken },
    16 => Report(report),
    17 => ReadStatistics { after },
    18 => RunTimers,
    19 => Replay(step),
    20 => ReadReplays,
    21 => Restore(restore),
    23 => Discard { destination, items },
    24 => Redirect(redirect),
    25 => PutTimers(puts),
    26 => DeleteTimer { key, condition },
    27 => ReadTimers(query),
    28 => Emit(emit),
    29 => Turn(command),
    31 => UndoReceive { receive, deliveries },
    33 => QueryHandover(query),
    else Receive, Deliver
});

impl Operation {
    fn write_form(&self, writer: &mut Writer) {
        match self {
            Self::Receive {
                max,
                visibility_timeout_ms,
                attempt_id,
                limit,
            } => {
                writer.byte(limit.map_or(RECEIVE, |_| LIMITED_RECEIVE));
                max.write(writer);
                visibility_timeout_ms.write(writer);
                attempt_id.write(writer);
                if let Some(limit) = limit {
                    limit.write(writer);
                }
            }
            Self::Deliver(deliver) if deliver.follows_a_change() => {
                writer.byte(DELIVER_AFTER_A_CHANGE);
                deliver.write(writer);
                deliver.after.write(writer);
                deliver.split.write(writer);
                deliver.pasts.write(writer);
            }
            Self::Deliver(deliver) => {
                writer.byte(deliver.after.map_or(DELIVER, |_| PIPELINED_DELIVER));
                deliver.write(writer);
                if let Some(after) = deliver.after {
                    after.write(writer);
                }
            }
            _ => unreachable!("only receives and deliveries have several forms"),
        }
    }

    fn read_form(number: u8, reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match number {
            RECEIVE | LIMITED_RECEIVE => Ok(Self::Receive {
                max: Coded::read(reader, "max")?,
                visibility_timeout_ms: Coded::read(reader, "visibility_timeout_ms")?,
                attempt_id: Coded::read(reader, "attempt_id")?,
                limit: match number {
                    LIMITED_RECEIVE => Some(Coded::read(reader, "limit")?),
                    _ => None,
                },
            }),
            DELIVER | PIPELINED_DELIVER => {
                let mut deliver = Deliver::read(reader, "deliver")?;
                if number == PIPELINED_DELIVER {
                    deliver.after = Some(Coded::read(reader, "after")?);
                }
                Ok(Self::Deliver(deliver))
            }
            DELIVER_AFTER_A_CHANGE => {
                let mut deliver = Deliver::read(reader, "deliver")?;
                deliver.after = Coded::read(reader, "after")?;
                deliver.split = Coded::read(reader, "split")?;
                deliver.pasts = Coded::read(reader, "pasts")?;
                Ok(Self::Deliver(deliver))
            }
            _ => Err(DecodeError::UnknownTag("operation", number)),
        }
    }
}
