package io.mirrorctl.core.simulation;

import io.mirrorctl.core.env.Invariant;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicIntegerArray;

/**
 * A test oracle that tracks what each sector of an array may contain. Each write creates a new
 * version of the sector. The written bytes encode the version number, unless the write consists of
 * zeroes.
 *
 * <p>Threading: the test must ensure that only one thread at a time writes a given sector. Any
 * thread may call the methods that do not write sectors.
 */
public final class SectorOracle {
  private static final int SECTOR = 512;
  private static final int MAX_VERSIONS = 1 << 12;
  private static final long MAGIC = 0x5ec7_0bac_1e5fL;

  private final int sectors;
  private final boolean[][] zeroes;
  private final AtomicIntegerArray issued;
  private final AtomicIntegerArray acknowledged;
  private final AtomicIntegerArray durable;
  private final AtomicIntegerArray seen;

  /**
   * One flag for each sector, which is 1 if a node died while writing that sector; see {@link
   * #onTornWrite}. The interrupted write may still be lost, even after a read has returned its
   * data.
   */
  private final AtomicIntegerArray torn;

  private final AtomicInteger losses = new AtomicInteger();

  public SectorOracle(int sectors) {
    this.sectors = sectors;
    this.zeroes = new boolean[sectors][];
    this.issued = new AtomicIntegerArray(sectors);
    this.acknowledged = new AtomicIntegerArray(sectors);
    this.durable = new AtomicIntegerArray(sectors);
    this.seen = new AtomicIntegerArray(sectors);
    this.torn = new AtomicIntegerArray(sectors);
  }

  public int sectors() {
    return sectors;
  }

  /** Starts a write of these sectors and returns the bytes to write. */
  public ByteBuffer issue(int first, int count, boolean zero) {
    ByteBuffer data = ByteBuffer.allocate(count * SECTOR).order(ByteOrder.LITTLE_ENDIAN);
    for (int sector = first; sector < first + count; sector++) {
      int version = issued.get(sector) + 1;
      if (zeroes[sector] == null) {
        zeroes[sector] = new boolean[MAX_VERSIONS];
        zeroes[sector][0] = true;
      }
      zeroes[sector][version] = zero;
      issued.set(sector, version);
      for (int at = 0; at < SECTOR; at += 16) {
        data.putLong(zero ? 0 : MAGIC ^ ((long) sector << 20));
        data.putLong(zero ? 0 : version);
      }
    }
    return data.flip();
  }

  /** Records that the most recently issued write of these sectors was acknowledged. */
  public void acknowledge(int first, int count, boolean durably) {
    for (int sector = first; sector < first + count; sector++) {
      acknowledged.set(sector, issued.get(sector));
      torn.set(sector, 0);
      if (durably) {
        raise(durable, sector, issued.get(sector));
      }
    }
  }

  /**
   * Records that a node died in the middle of writing this sector. If a member disk is also lost,
   * the interrupted write may vanish even though a read has already returned its data. The
   * guarantee that reads never go back to older data (I10) does not cover this double failure.
   */
  public void onTornWrite(int sector) {
    torn.set(sector, 1);
  }

  /**
   * Records that all or part of a member's data is lost. An unacknowledged write may disappear with
   * the lost data, even if a read has already returned the written data. The guarantee that reads
   * never go back to older data (I10) does not cover this case.
   */
  public void onMemberLost() {
    losses.incrementAndGet();
    for (int sector = 0; sector < sectors; sector++) {
      seen.set(sector, acknowledged.get(sector));
    }
  }

  /**
   * Like {@link #onMemberLost()}, records the loss of a member, but uses the members' contents to
   * determine which sectors are affected. Call this method only after the process has died, when no
   * read is in flight. The oracle tolerates the loss of a sector's data only if the lost member had
   * that data and the remaining member does not.
   *
   * @param lost the contents of the lost member, from sector 0
   * @param survivor the contents of a remaining in-sync member, from sector 0
   */
  public void onMemberLost(byte[] lost, byte[] survivor) {
    for (int sector = 0; sector < sectors; sector++) {
      int at = sector * SECTOR;
      int acknowledgedVersion = acknowledged.get(sector);
      if (seen.get(sector) > acknowledgedVersion
          && !Arrays.equals(lost, at, at + SECTOR, survivor, at, at + SECTOR)
          && version(sector, survivor, at, acknowledgedVersion) == acknowledgedVersion) {
        seen.set(sector, acknowledgedVersion);
      }
    }
  }

  /**
   * Returns the number of member losses and power failures so far. A read that is in flight during
   * a member loss or power failure is allowed to return any older version of a sector.
   */
  public int losses() {
    return losses.get();
  }

  /**
   * Returns, for each sector, the version that a flush must make durable if the flush starts now.
   */
  public int[] versionsToFlush() {
    return copy(acknowledged);
  }

  public void onFlushed(int[] before) {
    for (int sector = 0; sector < sectors; sector++) {
      raise(durable, sector, before[sector]);
    }
  }

  /**
   * Records a power failure on all hosts. Sectors whose writes were not durable may have reverted
   * to older versions.
   */
  public void onPowerCut() {
    losses.incrementAndGet();
    for (int sector = 0; sector < sectors; sector++) {
      acknowledged.set(sector, durable.get(sector));
      seen.set(sector, durable.get(sector));
    }
  }

  /**
   * Records that an in-sync member holds the given old data after a power failure. The member lost
   * the newer data even though it had acknowledged a flush. The array cannot detect a loss of
   * flushed data.
   */
  public void onFlushedDataLost(int sector, byte[] data) {
    int held = version(sector, data, 0);
    for (AtomicIntegerArray versions : List.of(acknowledged, durable, seen)) {
      versions.accumulateAndGet(sector, held, Math::min);
    }
  }

  /** Returns, for each sector, the oldest version that a read may return if the read starts now. */
  public int[] minReadVersions(int first, int count) {
    int[] minVersions = new int[count];
    for (int i = 0; i < count; i++) {
      minVersions[i] = Math.max(acknowledged.get(first + i), seen.get(first + i));
    }
    return minVersions;
  }

  /**
   * Checks the data that a read returned. The oracle also records the version of each sector, and
   * rejects older versions in later reads.
   */
  public void checkRead(int first, byte[] data, int[] minVersions) {
    for (int i = 0; i < minVersions.length; i++) {
      int sector = first + i;
      if (torn.get(sector) == 0) {
        raise(seen, sector, version(sector, data, i * SECTOR, minVersions[i]));
      } else {
        seen.set(sector, acknowledged.get(sector));
      }
    }
  }

  /**
   * Checks the data after a crash in which no disk lost its cache. Every write that was
   * acknowledged or seen by a read must be present.
   */
  public void checkAfterCrash(byte[] data) {
    check(data, minReadVersions(0, sectors));
  }

  /** Checks that all flushed data is present after a power failure. */
  public void checkAfterPowerCut(byte[] data) {
    check(data, durableVersions());
  }

  /**
   * Returns, for each sector, the oldest version that the sector may contain if the power fails
   * now.
   */
  public int[] durableVersions() {
    return copy(durable);
  }

  /**
   * Returns a text that describes which data {@link #check} accepts. Two oracles that accept the
   * same data return equal texts.
   */
  public String describeAccepted(int[] minVersions) {
    StringBuilder accepted = new StringBuilder();
    for (int sector = 0; sector < sectors; sector++) {
      for (int version = minVersions[sector]; version <= issued.get(sector); version++) {
        accepted.append(isZero(sector, version) ? "0" : version).append(' ');
      }
      accepted.append(',');
    }
    return accepted.toString();
  }

  /**
   * Checks that each sector of an in-sync member holds its last acknowledged write or a newer one.
   * The given data starts at sector {@code first}.
   */
  public void checkMember(int first, byte[] data) {
    for (int i = 0; i < data.length / SECTOR; i++) {
      int _ = version(first + i, data, i * SECTOR, acknowledged.get(first + i));
    }
  }

  /**
   * Checks that each sector holds one complete version that is not older than the given minimum.
   */
  public void check(byte[] data, int[] minVersions) {
    for (int sector = 0; sector < sectors; sector++) {
      int _ = version(sector, data, sector * SECTOR, minVersions[sector]);
    }
  }

  /** Decodes the version number of a sector from the bytes at offset {@code at} in {@code data}. */
  public int version(int sector, byte[] data, int at) {
    return version(sector, data, at, 0);
  }

  /**
   * Returns the lowest version of the sector that matches the data and is at least {@code
   * minVersion}.
   */
  private int version(int sector, byte[] data, int at, int minVersion) {
    ByteBuffer found = ByteBuffer.wrap(data, at, SECTOR).order(ByteOrder.LITTLE_ENDIAN);
    long magic = found.getLong(at);
    long version = found.getLong(at + 8);
    // The sector repeats its first 16 bytes exactly if a shift by 16 bytes leaves it unchanged.
    int mismatch = Arrays.mismatch(data, at, at + SECTOR - 16, data, at + 16, at + SECTOR);
    Invariant.check(mismatch < 0, "sector %d is torn at byte %d", sector, (mismatch / 16 + 1) * 16);
    int newest = issued.get(sector);
    if (magic == 0) {
      int zero = minVersion;
      while (zero <= newest && !isZero(sector, zero)) {
        zero++;
      }
      Invariant.check(
          zero <= newest,
          "sector %d reads as zeroes; at least version %d is due",
          sector,
          minVersion);
      return zero;
    }
    Invariant.check(
        magic == (MAGIC ^ ((long) sector << 20)), "sector %d holds foreign data", sector);
    Invariant.check(
        version >= minVersion && version <= newest,
        "sector %d holds version %d; %d to %d may be read",
        sector,
        version,
        minVersion,
        newest);
    return (int) version;
  }

  private boolean isZero(int sector, int version) {
    return zeroes[sector] == null ? version == 0 : zeroes[sector][version];
  }

  private static int[] copy(AtomicIntegerArray from) {
    int[] copy = new int[from.length()];
    for (int i = 0; i < copy.length; i++) {
      copy[i] = from.get(i);
    }
    return copy;
  }

  private static void raise(AtomicIntegerArray array, int index, int value) {
    array.accumulateAndGet(index, value, Math::max);
  }
}
