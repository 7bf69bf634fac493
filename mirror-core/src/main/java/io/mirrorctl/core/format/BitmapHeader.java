package io.mirrorctl.core.format;

import static com.google.common.base.Preconditions.checkArgument;

import java.util.UUID;

/**
 * The header of one slot of a write-intent bitmap.
 *
 * <p>As in {@link Superblock}, an unsigned on-disk number is held in a signed Java field with the
 * same bits. Values are known to be in range only if {@link BitmapHeaderCodec#decode} reports the
 * header as valid.
 *
 * @param version {@link #VERSION_INTERNAL} or {@link #VERSION_CLUSTERED}
 * @param uuid the array's UUID
 * @param events the array's event count when the slot's owner last updated the slot
 * @param eventsCleared the array's event count when bits were last allowed to be cleared
 * @param syncSize the number of array sectors that the bitmap covers
 * @param state any combination of {@link #STATE_STALE} and {@link #STATE_WRITE_ERROR}
 * @param chunksize the number of bytes that one bit covers; 32 bits on disk
 * @param daemonSleep the number of seconds between two sweeps
 * @param writeBehind the maximum number of outstanding writes to a write-mostly device; 0 for none
 * @param sectorsReserved the space reserved for this bitmap; 0 if unknown
 * @param nodes the number of slots; 0 unless the array is clustered
 * @param clusterName at most 63 bytes of UTF-8; empty unless the array is clustered
 */
public record BitmapHeader(
    int version,
    UUID uuid,
    long events,
    long eventsCleared,
    long syncSize,
    int state,
    long chunksize,
    int daemonSleep,
    int writeBehind,
    int sectorsReserved,
    int nodes,
    String clusterName) {

  /** The format version for a single, non-clustered bitmap in little-endian byte order. */
  public static final int VERSION_INTERNAL = 4;

  /** The format version of an array that has one bitmap for each node. */
  public static final int VERSION_CLUSTERED = 5;

  /** The state bit which indicates that the bitmap missed updates and must not be used. */
  public static final int STATE_STALE = 0x2;

  /** The state bit which indicates that the bitmap could not be written. */
  public static final int STATE_WRITE_ERROR = 0x4;

  private static final int CLUSTER_NAME_BYTES = 64;

  private static final BitmapHeader ZERO =
      new BitmapHeader(0, new UUID(0, 0), 0, 0, 0, 0, 0, 0, 0, 0, 0, "");

  /**
   * Rejects values that cannot be stored on disk.
   *
   * @throws IllegalArgumentException if a value is wider than its field
   */
  public BitmapHeader {
    checkArgument(
        chunksize >= 0 && chunksize <= 0xFFFF_FFFFL, "chunksize %s exceeds 32 bits", chunksize);
    checkArgument(
        FixedWidthTextCodec.bytesOf(clusterName).length <= CLUSTER_NAME_BYTES,
        "cluster name \"%s\" is longer than %s bytes",
        clusterName,
        CLUSTER_NAME_BYTES);
  }

  /**
   * Returns whether the header marks the bits as unreliable, because the bitmap either missed
   * updates or could not be written.
   */
  public boolean isStale() {
    return (state & (STATE_STALE | STATE_WRITE_ERROR)) != 0;
  }

  /** Returns the number of slots on disk: {@code nodes} for a clustered bitmap, and 1 otherwise. */
  public int slots() {
    return version == VERSION_CLUSTERED ? nodes : 1;
  }

  /**
   * Returns the division of the array into chunks.
   *
   * @throws IllegalArgumentException if the header is not valid
   */
  public BitmapGeometry geometry() {
    return new BitmapGeometry(syncSize, chunksize);
  }

  /** Returns a builder that is initialized with this header's values. */
  public Builder toBuilder() {
    return new Builder();
  }

  /**
   * Returns a builder for an internal bitmap with an interval of 5 seconds between scans for idle
   * chunks.
   */
  public static Builder builder() {
    return ZERO.toBuilder().version(VERSION_INTERNAL).daemonSleep(5);
  }

  /**
   * A builder for a {@link BitmapHeader}. See {@code BitmapHeader} for a description of each field.
   */
  public final class Builder {
    private int version = BitmapHeader.this.version;
    private UUID uuid = BitmapHeader.this.uuid;
    private long events = BitmapHeader.this.events;
    private long eventsCleared = BitmapHeader.this.eventsCleared;
    private long syncSize = BitmapHeader.this.syncSize;
    private int state = BitmapHeader.this.state;
    private long chunksize = BitmapHeader.this.chunksize;
    private int daemonSleep = BitmapHeader.this.daemonSleep;
    private int writeBehind = BitmapHeader.this.writeBehind;
    private int sectorsReserved = BitmapHeader.this.sectorsReserved;
    private int nodes = BitmapHeader.this.nodes;
    private String clusterName = BitmapHeader.this.clusterName;

    private Builder() {}

    public Builder version(int value) {
      version = value;
      return this;
    }

    public Builder uuid(UUID value) {
      uuid = value;
      return this;
    }

    public Builder events(long value) {
      events = value;
      return this;
    }

    public Builder eventsCleared(long value) {
      eventsCleared = value;
      return this;
    }

    public Builder syncSize(long value) {
      syncSize = value;
      return this;
    }

    public Builder state(int value) {
      state = value;
      return this;
    }

    public Builder chunksize(long value) {
      chunksize = value;
      return this;
    }

    public Builder daemonSleep(int value) {
      daemonSleep = value;
      return this;
    }

    public Builder writeBehind(int value) {
      writeBehind = value;
      return this;
    }

    public Builder sectorsReserved(int value) {
      sectorsReserved = value;
      return this;
    }

    public Builder nodes(int value) {
      nodes = value;
      return this;
    }

    public Builder clusterName(String value) {
      clusterName = value;
      return this;
    }

    public BitmapHeader build() {
      return new BitmapHeader(
          version,
          uuid,
          events,
          eventsCleared,
          syncSize,
          state,
          chunksize,
          daemonSleep,
          writeBehind,
          sectorsReserved,
          nodes,
          clusterName);
    }
  }
}
