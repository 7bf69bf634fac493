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
 * A write to a member that logs its bad blocks: it goes around those that are known, and finds out
 * which others there are. Then it tries the known ones, unless the member has refused a write
 * before. Sectors are the array's.
 */
public final class PartialWrite {
  /** What failed is tried again in about so many parts. */
  private static final int PARTS = 16;

  /** A sick disk may take seconds for each part that fails, and others wait. */
  private static final long PATIENCE_NANOS = TimeUnit.SECONDS.toNanos(2);

  /** Writes one range. */
  @FunctionalInterface
  interface Change {
    void on(SectorRange range) throws IOException;
  }

  private final Change change;
  private final Ticker ticker;

  /** The smallest part, in sectors. */
  private final long piece;

  private long failedAt;
  private BadBlockLog refused = BadBlockLog.EMPTY;
  private IOException cause;

  private PartialWrite(Member member, Change change, Ticker ticker) {
    this.change = change;
    this.ticker = ticker;
    this.piece =
        Math.max(
            BadBlocks.PIECE_SECTORS,
            member.device().blockSizes().minimum() / SectorRange.SECTOR_BYTES);
  }

  /**
   * Writes what the member takes.
   *
   * @throws BadSectors if it did not take all that is not known to be bad
   */
  static void run(Member member, SectorRange range, Change change, Ticker ticker)
      throws IOException {
    var write = new PartialWrite(member, change, ticker);
    BadBlockLog all = BadBlockLog.of(range);
    for (SectorRange good : all.without(member.badAmong(all)).ranges()) {
      if (!write.attempt(good)) {
        write.byParts(good);
      }
    }
    if (!write.refused.isEmpty()) {
      member.sawWriteError();
      throw new BadSectors(member, write.refused, write.cause);
    }
    List<SectorRange> logged = member.overwrittenAmong(all).ranges();
    for (SectorRange bad : logged) {
      if (!write.attempt(bad)) {
        member.sawWriteError();
        return;
      }
    }
    if (!logged.isEmpty()) {
      member.flush(); // a place that has left the log must never show what it held before
    }
  }

  /** Whether it was taken; throws if it failed for another reason than the place. */
  private boolean attempt(SectorRange range) throws IOException {
    try {
      change.on(range);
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

  private void byParts(SectorRange range) throws IOException {
    long length = Math.ceilDiv(Math.ceilDiv(range.length(), PARTS), piece) * piece;
    for (long at = range.start(); at < range.end(); ) {
      if (ticker.read() - failedAt > PATIENCE_NANOS) {
        refuse(new SectorRange(at, range.end()));
        return;
      }
      var part = new SectorRange(at, Math.min(range.end(), (at / length + 1) * length));
      if (!attempt(part)) {
        if (part.length() > piece) {
          byParts(part);
        } else {
          refuse(part);
        }
      }
      at = part.end();
    }
  }

  private void refuse(SectorRange part) {
    refused = refused.with(BadBlockLog.of(part));
  }

  /** A member that logs its bad blocks holds what it was to hold, but for these sectors. */
  public static final class BadSectors extends DeviceException {
    private static final long serialVersionUID = 1L;

    private final transient BadBlockLog sectors;

    /**
     * @param sectors of the array; those beside them count too, so that each sector is read from
     *     the same member whatever is read with it
     */
    BadSectors(Member member, BadBlockLog sectors, IOException cause) {
      super(
          IoFailure.MEDIUM,
          "%s does not hold sectors %s: %s".formatted(member, sectors.ranges(), cause.getMessage()),
          cause);
      var array = new SectorRange(0, member.superblock().size());
      this.sectors = sectors.inUnitsOf(BadBlocks.PIECE_SECTORS).and(BadBlockLog.of(array));
    }

    /** The sectors that a failed operation reports; empty if it failed as a whole. */
    public static BadBlockLog of(Legs.Failure failure) {
      return failure.cause() instanceof BadSectors bad ? bad.sectors : BadBlockLog.EMPTY;
    }
  }
}
