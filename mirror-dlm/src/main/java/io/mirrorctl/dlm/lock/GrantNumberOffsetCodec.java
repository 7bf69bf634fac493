package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.BinaryRecordReader.MalformedRecordException;
import io.mirrorctl.dlm.store.Bytes;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;

/**
 * Encodes and decodes the base value from which lock grants are numbered. A grant number is the sum
 * of this base and a lock record's version. The base increases when records are deleted or
 * recreated, so that no number is used twice; see docs/reference/formats.md.
 */
final class GrantNumberOffsetCodec {
  private static final int VERSION = 1;
  private static final int BYTES = 16;

  private GrantNumberOffsetCodec() {}

  static Bytes encode(long base) {
    return Bytes.of(
        ByteBuffer.allocate(BYTES)
            .order(ByteOrder.LITTLE_ENDIAN)
            .putLong(VERSION)
            .putLong(base)
            .flip());
  }

  static Long decode(Bytes bytes) throws MalformedRecordException {
    var in = new BinaryRecordReader(bytes);
    in.expect("version", VERSION, in.u31("version"));
    in.expect("padding", 0, in.u31("padding"));
    long base = in.u63("first number");
    in.expectEnd();
    return base;
  }
}
