package io.mirrorctl.scsi;

import java.nio.ByteBuffer;

/** Answers of a few bytes. */
final class Replies {
  private Replies() {}

  /**
   * As much of the data as the initiator has room for.
   *
   * @param data from position 0 to the limit
   * @param allocation the CDB's allocation length, unsigned
   */
  static ScsiResult of(ByteBuffer data, long allocation) {
    return ScsiResult.of(data.limit((int) Math.min(data.limit(), allocation)));
  }
}
