package io.mirrorctl.core.array.internal.member;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.TimeUnit;

/**
 * A write to a member that has a bad-block log. The write first covers the sectors that are not in
 * the log, and locates any new bad blocks among them. The write then tries to overwrite the known
 * bad blocks as well, unless the member has had a write error before. Sector numbers are relative
 * to the array.
 */
public final class BadBlockAwareWrite {
  /** The approximate number of parts into which a failed range is split for retrying. */
  private static final int PARTS = 16;

  /**
   * The time limit for locating bad sectors. A failing disk may take seconds to retry each part of
   * a range, and other requests must wait during the retries.
   */
  private static final long RETRY_LIMIT_NANOS = TimeUnit.SECONDS.toNanos(2);

  /** Writes one range. */
  @FunctionalInterface
  interface RangeWriter {
    void write(SectorRange range) throws IOException;
  }

  private final RangeWriter writer;
  private final Ticker ticker;

  /** The smallest size, in sectors, into which a failed write is split for retrying. */
  private final long minPartSectors;

  private long failedAt;
  private BadBlockLog badSectors = BadBlockLog.EMPTY;
  private IOException cause;

  private BadBlockAwareWrite(Member member, RangeWriter writer, Ticker ticker) {
    this.writer = writer;
    this.ticker = ticker;
    this.minPartSectors =
        Math.max(
            BadBlocks.PIECE_SECTORS,
            member.device().blockSizes().minimum() / SectorRange.SECTOR_BYTES);
  }

  /**
   * Writes as much of the range as the member accepts.
   *
   * @throws BadSectorsException if the write finds new bad sectors
   */
  static void run(Member member, SectorRange range, RangeWriter writer, Ticker ticker)
      throws IOException {
    var write = new BadBlockAwareWrite(member, writer, ticker);
    BadBlockLog all = BadBlockLog.of(range);
    for (SectorRange good : all.without(member.badSectorsIn(all)).ranges()) {
      if (!write.attempt(good)) {
        write.retryInParts(good);
      }
    }
    if (!write.badSectors.isEmpty()) {
      member.recordWriteError();
      throw new BadSectorsException(member, write.badSectors, write.cause);
    }
    List<SectorRange> logged = member.rewritableBadSectorsIn(all).ranges();
    for (SectorRange bad : logged) {
      if (!write.attempt(bad)) {
        member.recordWriteError();
        return;
      }
    }
    if (!logged.isEmpty()) {
      // Flush, because a sector that is removed from the bad-block log must never revert to its old
      // contents.
      member.flush();
    }
  }

  /** Writes a range, and returns false on a medium error. Any other error is thrown. */
  private boolean attempt(SectorRange range) throws IOException {
    try {
      writer.write(range);
      return true;
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.MEDIUM) {
        throw e;
      }
      failedAt = cause == null ? ticker.read() : failedAt;
      cause = e;
      return false;
    }
  }

  private void retryInParts(SectorRange range) throws IOException {
    long length =
        Math.ceilDiv(Math.ceilDiv(range.length(), PARTS), minPartSectors) * minPartSectors;
    for (long at = range.start(); at < range.end(); ) {
      if (ticker.read() - failedAt > RETRY_LIMIT_NANOS) {
        markBad(new SectorRange(at, range.end()));
        return;
      }
      var part = new SectorRange(at, Math.min(range.end(), (at / length + 1) * length));
      if (!attempt(part)) {
        if (part.length() > minPartSectors) {
          retryInParts(part);
        } else {
          markBad(part);
        }
      }
      at = part.end();
    }
  }

  private void markBad(SectorRange part) {
    badSectors = badSectors.union(BadBlockLog.of(part));
  }

  /**
   * An exception that lists the sectors that a write could not store on the member. All other
   * sectors were written. Only members that have a bad-block log throw this exception.
   */
  public static final class BadSectorsException extends DeviceException {
    private static final long serialVersionUID = 1L;

    private final transient BadBlockLog sectors;

    /**
     * Creates the exception.
     *
     * @param sectors the bad array sectors. The ranges are rounded outward to multiples of {@code
     *     BadBlocks.PIECE_BYTES}, so that every request reads a given sector from the same member.
     */
    BadSectorsException(Member member, BadBlockLog sectors, IOException cause) {
      super(
          IoFailure.MEDIUM,
          "%s could not store sectors %s: %s"
              .formatted(member, sectors.ranges(), cause.getMessage()),
          cause);
      var array = new SectorRange(0, member.superblock().size());
      this.sectors = sectors.alignedTo(BadBlocks.PIECE_SECTORS).intersection(BadBlockLog.of(array));
    }

    /**
     * Returns the bad sectors that a failed operation reports, or an empty log if the whole
     * operation failed.
     */
    public static BadBlockLog sectorsOf(ParallelMemberIo.Failure failure) {
      return failure.cause() instanceof BadSectorsException bad ? bad.sectors : BadBlockLog.EMPTY;
    }
  }
}
