package io.mirrorctl.core.format;

import static com.google.common.base.Preconditions.checkArgument;

import java.util.UUID;

/**
 * The ownership record that a node writes periodically to an array's members while it uses the
 * array; see docs/reference/formats.md.
 *
 * @param array the array's UUID; if a block has another array's UUID, the block is left over from
 *     earlier use of the disk
 * @param slot the slot to which the block belongs: the node's slot, or 0 for a node that uses the
 *     array exclusively
 * @param owner the node that wrote the block
 * @param state whether the array is still in use
 * @param epoch the epoch of the cluster view that the owner had; informational
 * @param intervalMillis the interval at which the block is rewritten as long as the array is in use
 * @param counter a counter that increases with each write
 * @param writtenMillis the time of the write according to the owner's clock, in milliseconds since
 *     1970; informational
 */
public record OwnershipRecord(
    UUID array,
    int slot,
    ArrayOwnerIdentity owner,
    State state,
    long epoch,
    int intervalMillis,
    long counter,
    long writtenMillis) {
  /** The shortest valid renewal interval of an ownership record. */
  public static final int MIN_INTERVAL_MILLIS = 100;

  /** The longest valid renewal interval of an ownership record. */
  public static final int MAX_INTERVAL_MILLIS = 20_000;

  /** Whether the array is in use. */
  public enum State {
    HELD,
    RELEASED
  }

  public OwnershipRecord {
    checkArgument(slot >= 0 && slot < BitmapHeaderCodec.MAX_NODES, "slot %s", slot);
    checkArgument(
        intervalMillis >= MIN_INTERVAL_MILLIS && intervalMillis <= MAX_INTERVAL_MILLIS,
        "an interval of %s ms is out of range",
        intervalMillis);
  }

  public boolean isHeld() {
    return state == State.HELD;
  }
}
