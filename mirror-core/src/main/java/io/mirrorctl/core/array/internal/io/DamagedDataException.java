package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;

/** The error of a read for which the members have only data that is known to be wrong. */
public final class DamagedDataException extends DeviceException {
  private static final long serialVersionUID = 1L;

  private DamagedDataException(SectorRange sectors) {
    super(
        IoFailure.MEDIUM,
        "sectors %s are damaged, because their checksum identifies no correct copy; mirrorctl status shows the remedies"
            .formatted(sectors));
    selfExplanatory();
  }

  /** Throws if a read includes any of the damaged sectors. */
  static void check(BadBlockLog damaged, long offset, int length) throws DamagedDataException {
    if (damaged.isEmpty() || length == 0) {
      return;
    }
    BadBlockLog read =
        damaged.intersection(BadBlockLog.of(SectorRange.coveringBytes(offset, length)));
    if (!read.isEmpty()) {
      throw new DamagedDataException(read.ranges().getFirst());
    }
  }
}
