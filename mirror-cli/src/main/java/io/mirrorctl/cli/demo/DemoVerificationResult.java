package io.mirrorctl.cli.demo;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.security.MessageDigest;
import java.util.HexFormat;

/**
 * The result of verifying a mirror after a node died while overwriting the mirror's data.
 * Acknowledged writes must read back as new data, and ranges that were never sent must still hold
 * the old data. Each 4 KiB block that was in flight must be entirely old or entirely new.
 *
 * @param sha256 the hash of all data that was read
 * @param firstBadOffset the offset of the first unit that violates these rules, or -1
 * @param unacknowledgedNewBytes the number of bytes that were in flight and read back as new data
 */
record DemoVerificationResult(String sha256, long firstBadOffset, long unacknowledgedNewBytes) {

  /**
   * Verifies all data.
   *
   * @param writer the writer's record of sent and acknowledged blocks
   */
  static DemoVerificationResult verify(
      DemoDataSource mirror,
      long bytes,
      DemoDataSource oldData,
      DemoDataSource newData,
      DemoDataWriter writer)
      throws IOException {
    var verifier = new Verifier(oldData, newData, writer);
    mirror.forEachPiece(bytes, verifier::verifyPiece);
    return new DemoVerificationResult(
        HexFormat.of().formatHex(verifier.digest.digest()),
        verifier.firstBadOffset,
        verifier.unacknowledgedNewBytes);
  }

  private static final class Verifier {
    private final DemoDataSource oldData;
    private final DemoDataSource newData;
    private final DemoDataWriter writer;
    private final MessageDigest digest = DemoDataSource.sha256();
    private final ByteBuffer oldPiece = ByteBuffer.allocate(DemoDataSource.PIECE_BYTES);
    private final ByteBuffer newPiece = ByteBuffer.allocate(DemoDataSource.PIECE_BYTES);
    private long firstBadOffset = -1;
    private long unacknowledgedNewBytes;

    Verifier(DemoDataSource oldData, DemoDataSource newData, DemoDataWriter writer) {
      this.oldData = oldData;
      this.newData = newData;
      this.writer = writer;
    }

    void verifyPiece(long offset, ByteBuffer found) throws IOException {
      int length = found.remaining();
      oldData.read(offset, oldPiece.clear().limit(length));
      newData.read(offset, newPiece.clear().limit(length));
      for (int at = 0; at < length; at += DemoDataSource.UNIT_BYTES) {
        int unit = Math.min(DemoDataSource.UNIT_BYTES, length - at);
        classify(
            offset + at,
            found.slice(at, unit).equals(oldPiece.slice(at, unit)),
            found.slice(at, unit).equals(newPiece.slice(at, unit)),
            unit);
      }
      digest.update(found);
    }

    private void classify(long at, boolean isOld, boolean isNew, int bytes) {
      boolean valid;
      if (writer.isAcknowledged(at)) {
        valid = isNew;
      } else if (writer.isSent(at)) {
        valid = isOld || isNew;
        unacknowledgedNewBytes += isNew ? bytes : 0;
      } else {
        valid = isOld;
      }
      if (!valid && firstBadOffset < 0) {
        firstBadOffset = at;
      }
    }
  }
}
