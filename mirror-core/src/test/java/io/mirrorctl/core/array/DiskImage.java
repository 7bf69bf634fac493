package io.mirrorctl.core.array;

import com.google.common.hash.HashCode;
import com.google.common.hash.Hashing;
import io.mirrorctl.core.simulation.SimDisk;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * The contents of a disk.
 *
 * @param sectors the sectors by number; missing sectors are zero
 */
public record DiskImage(Map<Long, Content> sectors) {
  static final int SECTOR = 512;

  /** The contents of one sector. */
  public static final class Content {
    static final Content ZERO = of(new byte[SECTOR], 0);

    private final byte[] bytes;
    private final HashCode hash;

    private Content(byte[] bytes) {
      this.bytes = bytes;
      this.hash = Hashing.murmur3_128().hashBytes(bytes);
    }

    public static Content of(byte[] data, int at) {
      return new Content(Arrays.copyOfRange(data, at, at + SECTOR));
    }

    @Override
    public boolean equals(Object other) {
      return other instanceof Content content && Arrays.equals(bytes, content.bytes);
    }

    @Override
    public int hashCode() {
      return hash.hashCode();
    }
  }

  public static DiskImage of(SimDisk disk) {
    Map<Long, Content> sectors = new HashMap<>();
    byte[] data = disk.peek(0, Math.toIntExact(disk.sizeBytes()));
    for (int at = 0; at < data.length; at += SECTOR) {
      if (!Arrays.equals(data, at, at + SECTOR, Content.ZERO.bytes, 0, SECTOR)) {
        sectors.put((long) at / SECTOR, Content.of(data, at));
      }
    }
    return new DiskImage(sectors);
  }

  public DiskImage with(long sector, Content content) {
    Map<Long, Content> changed = new HashMap<>(sectors);
    changed.put(sector, content);
    return new DiskImage(changed);
  }

  /** Returns a hash that is equal for identical disks. */
  public HashCode fingerprint() {
    List<HashCode> all = new ArrayList<>();
    all.add(Content.ZERO.hash);
    sectors.forEach((sector, content) -> {
      if (!content.equals(Content.ZERO)) {
        all.add(
            Hashing.murmur3_128()
                .newHasher()
                .putLong(sector)
                .putBytes(content.hash.asBytes())
                .hash());
      }
    });
    return Hashing.combineUnordered(all);
  }

  /** Returns a disk that durably holds these contents. */
  public SimDisk disk(String name, long sizeBytes) {
    SimDisk disk = new SimDisk(name, sizeBytes);
    sectors.forEach((sector, content) -> disk.corrupt(sector * SECTOR, content.bytes));
    return disk;
  }
}
