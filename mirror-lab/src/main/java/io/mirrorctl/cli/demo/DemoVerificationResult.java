package io.mirrorctl.cli.demo;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.security.MessageDigest;
import java.util.HexFormat;

/**
 * The result of verifying a mirror after a node died while overwriting its data. Acknowledged
 * writes must read back as new data, and ranges that were never sent must still hold the old data.
 * Each unit that was in flight must be entirely old or entirely new.
 *
 * @param sha256 the hash of all data that was read
 * @param wrongAt the offset of the first unit that violates these rules, or -1
 * @param unansweredNew the number of bytes that were in flight and are new
 */
record DemoVerificationResult(String sha256, long wrongAt, long unansweredNew) {

  /**
   * Verifies all data.
   *
   * @param after the writer's record of sent and acknowledged blocks
   */
  static DemoVerificationResult verify(
      DemoDataSource mirror,
      long bytes,
      DemoDataSource before,
      DemoDataSource then,
      DemoDataWriter after)
      throws IOException {
    var eye = new Verifier(before, then, after);
    mirror.each(bytes, eye::take);
    return new DemoVerificationResult(
        HexFormat.of().formatHex(eye.digest.digest()), eye.wrongAt, eye.unansweredNew);
  }

  private static final class Verifier {
    private final DemoDataSource before;
    private final DemoDataSource then;
    private final DemoDataWriter copy;
    private final MessageDigest digest = DemoDataSource.sha256();
    private final ByteBuffer oldPiece = ByteBuffer.allocate(DemoDataSource.PIECE);
    private final ByteBuffer newPiece = ByteBuffer.allocate(DemoDataSource.PIECE);
    private long wrongAt = -1;
    private long unansweredNew;

    Verifier(DemoDataSource before, DemoDataSource then, DemoDataWriter copy) {
      this.before = before;
      this.then = then;
      this.copy = copy;
    }

    void take(long offset, ByteBuffer found) throws IOException {
      int length = found.remaining();
      before.read(offset, oldPiece.clear().limit(length));
      then.read(offset, newPiece.clear().limit(length));
      for (int at = 0; at < length; at += DemoDataSource.UNIT) {
        int unit = Math.min(DemoDataSource.UNIT, length - at);
        classify(
            offset + at,
            found.slice(at, unit).equals(oldPiece.slice(at, unit)),
            found.slice(at, unit).equals(newPiece.slice(at, unit)),
            unit);
      }
      digest.update(found);
    }

    private void classify(long at, boolean isOld, boolean isNew, int bytes) {
      boolean right;
      if (copy.isAcknowledged(at)) {
        right = isNew;
      } else if (copy.isSent(at)) {
        right = isOld || isNew;
        unansweredNew += isNew ? bytes : 0;
      } else {
        right = isOld;
      }
      if (!right && wrongAt < 0) {
        wrongAt = at;
      }
    }
  }
}
