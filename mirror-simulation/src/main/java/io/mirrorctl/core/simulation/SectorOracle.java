package io.mirrorctl.core.simulation;

import io.mirrorctl.core.env.Invariant;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicIntegerArray;

/**
 * What every sector of an array may hold: each write of a sector has the next version of that
 * sector, and its bytes show that version, unless it wrote zeroes.
 *
 * <p>Threading: a sector is written by one thread at a time, the test sees to it; everything else
 * is for any thread.
 */
public final class SectorOracle {
  private static final int SECTOR = 512;
  private static final int MOST_VERSIONS = 1 << 12;
  private static final long MAGIC = 0x5ec7_0bac_1e5fL;

  private final int sectors;
  private final boolean[][] zeroes;
  private final AtomicIntegerArray issued;
  private final AtomicIntegerArray acknowledged;
  private final AtomicIntegerArray durable;
  private final AtomicIntegerArray seen;

  /** 1 while what was seen of a sector need not last: see {@link #torn}. */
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

  /** Begins a write of these sectors and gives the bytes to write. */
  public ByteBuffer issue(int first, int count, boolean zero) {
    ByteBuffer data = ByteBuffer.allocate(count * SECTOR).order(ByteOrder.LITTLE_ENDIAN);
    for (int sector = first; sector < first + count; sector++) {
      int version = issued.get(sector) + 1;
      if (zeroes[sector] == null) {
        zeroes[sector] = new boolean[MOST_VERSIONS];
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

  /** The write that was issued last for these sectors was answered. */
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
   * The node that was writing this sector died. If a member may be lost too, what was seen of the
   * write may be gone with that one: the double fault that invariant I10 leaves out.
   */
  public void torn(int sector) {
    torn.set(sector, 1);
  }

  /**
   * A member is lost, or a part of it. What was seen of writes that have no answer may be gone with
   * it: the double fault that invariant I10 leaves out.
   */
  public void memberLost() {
    losses.incrementAndGet();
    for (int sector = 0; sector < sectors; sector++) {
      seen.set(sector, acknowledged.get(sector));
    }
  }

  /**
   * As {@link #memberLost()}, when the program has died, no read is under way, and it is known what
   * the members held: only what the lost one had and the other has not may be gone.
   *
   * @param lost what the lost member held, from sector 0 on
   * @param stays the same of a member in sync that stays
   */
  public void memberLost(byte[] lost, byte[] stays) {
    for (int sector = 0; sector < sectors; sector++) {
      int at = sector * SECTOR;
      int answered = acknowledged.get(sector);
      if (seen.get(sector) > answered
          && !Arrays.equals(lost, at, at + SECTOR, stays, at, at + SECTOR)
          && version(sector, stays, at, answered) == answered) {
        seen.set(sector, answered);
      }
    }
  }

  /** How often something was lost: a read during which that happens may return anything older. */
  public int losses() {
    return losses.get();
  }

  /** What a flush that begins now has to cover. */
  public int[] beforeFlush() {
    return copy(acknowledged);
  }

  public void flushed(int[] before) {
    for (int sector = 0; sector < sectors; sector++) {
      raise(durable, sector, before[sector]);
    }
  }

  /** The power went everywhere: what was not made durable may be older now. */
  public void lostPower() {
    losses.incrementAndGet();
    for (int sector = 0; sector < sectors; sector++) {
      acknowledged.set(sector, durable.get(sector));
      seen.set(sector, durable.get(sector));
    }
  }

  /**
   * A member that counts as in sync holds this after a power cut. It has lost what was there,
   * though it had answered a flush, and nobody can know.
   */
  public void lostAllTheSame(int sector, byte[] data) {
    int held = version(sector, data, 0);
    for (AtomicIntegerArray least : List.of(acknowledged, durable, seen)) {
      least.accumulateAndGet(sector, held, Math::min);
    }
  }

  /** What a read that begins now may not be older than. */
  public int[] beforeRead(int first, int count) {
    int[] least = new int[count];
    for (int i = 0; i < count; i++) {
      least[i] = Math.max(acknowledged.get(first + i), seen.get(first + i));
    }
    return least;
  }

  /** Checks what a read returned, and that later ones do not return anything older. */
  public void sawAll(int first, byte[] data, int[] least) {
    for (int i = 0; i < least.length; i++) {
      int sector = first + i;
      if (torn.get(sector) == 0) {
        raise(seen, sector, version(sector, data, i * SECTOR, least[i]));
      } else {
        seen.set(sector, acknowledged.get(sector));
      }
    }
  }

  /** After a crash that lost no disk's cache: what was acknowledged or seen is there. */
  public void checkAfterProgramDied(byte[] data) {
    check(data, beforeRead(0, sectors));
  }

  /** After a power cut: what was flushed is there. */
  public void checkAfterPowerCut(byte[] data) {
    check(data, promised());
  }

  /** The versions that a power cut at this moment must leave, or newer ones. */
  public int[] promised() {
    return copy(durable);
  }

  /** The same text for all oracles that {@link #check} the same data alike. */
  public String accepted(int[] least) {
    StringBuilder accepted = new StringBuilder();
    for (int sector = 0; sector < sectors; sector++) {
      for (int version = least[sector]; version <= issued.get(sector); version++) {
        accepted.append(isZero(sector, version) ? "0" : version).append(' ');
      }
      accepted.append(',');
    }
    return accepted.toString();
  }

  /** What a member in sync holds from this sector on: nothing older than what was answered. */
  public void checkMember(int first, byte[] data) {
    for (int i = 0; i < data.length / SECTOR; i++) {
      int _ = version(first + i, data, i * SECTOR, acknowledged.get(first + i));
    }
  }

  /** Each sector is one of its versions as a whole, and not older than that. */
  public void check(byte[] data, int[] least) {
    for (int sector = 0; sector < sectors; sector++) {
      int _ = version(sector, data, sector * SECTOR, least[sector]);
    }
  }

  /** Which version of a sector the bytes at this offset are. */
  public int version(int sector, byte[] data, int at) {
    return version(sector, data, at, 0);
  }

  /** The lowest version not below {@code least} that the bytes can be. */
  private int version(int sector, byte[] data, int at, int least) {
    ByteBuffer found = ByteBuffer.wrap(data, at, SECTOR).order(ByteOrder.LITTLE_ENDIAN);
    long magic = found.getLong(at);
    long version = found.getLong(at + 8);
    for (int i = at; i < at + SECTOR; i += 16) {
      Invariant.check(
          found.getLong(i) == magic && found.getLong(i + 8) == version,
          "sector %d is torn at byte %d",
          sector,
          i - at);
    }
    int newest = issued.get(sector);
    if (magic == 0) {
      int zero = least;
      while (zero <= newest && !isZero(sector, zero)) {
        zero++;
      }
      Invariant.check(
          zero <= newest, "sector %d reads as zeroes; at least version %d is due", sector, least);
      return zero;
    }
    Invariant.check(
        magic == (MAGIC ^ ((long) sector << 20)), "sector %d holds foreign data", sector);
    Invariant.check(
        version >= least && version <= newest,
        "sector %d holds version %d; %d to %d may be read",
        sector,
        version,
        least,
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
