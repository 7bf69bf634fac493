package io.mirrorctl.core.pool;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.MappedExtent;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Random;
import java.util.Set;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Test;

/** Compares the measurement of random extent maps with a count of their single blocks. */
class SharingTest {
  private static final int BLOCKS = 40;

  /** Files whose blocks have one byte. Each maps its offsets to addresses. */
  private record Storage(Map<String, NavigableMap<Long, Long>> files, Random random)
      implements PoolStorage {
    @Override
    public String name() {
      return "pool";
    }

    @Override
    public PoolContents contents() {
      throw new UnsupportedOperationException();
    }

    /** Returns short pages, whose extents end at random places. */
    @Override
    public List<MappedExtent> map(String file, long offset) {
      List<MappedExtent> extents = new ArrayList<>();
      files
          .get(file)
          .tailMap(offset)
          .forEach((at, address) -> {
            long users =
                files.values().stream().filter(other -> address.equals(other.get(at))).count();
            var next = new MappedExtent(at, address, 1, users > 1 ? MappedExtent.SHARED : 0);
            if (!extents.isEmpty()
                && extents.getLast().end() == at
                && extents.getLast().coincidesWith(next)
                && random.nextInt(4) > 0) {
              MappedExtent last = extents.removeLast();
              next =
                  new MappedExtent(last.offset(), last.address(), last.length() + 1, last.flags());
            }
            extents.add(next);
          });
      return extents.stream().limit(1 + random.nextInt(5)).toList();
    }
  }

  @Test
  void chargesAreExactAndNoStorageIsCountedTwice() throws PoolException {
    var random = new Random(1);
    for (int round = 0; round < 300; round++) {
      var storage = new Storage(new HashMap<>(), random);
      List<PoolFile> members = new ArrayList<>();
      List<PoolContents.Image> images = new ArrayList<>();
      var blocks = new TreeMap<Long, Long>();
      Set<Long> retained = new HashSet<>();
      Set<Long> used = new HashSet<>();
      for (int version = 0; version < 5; version++) {
        change(blocks, version, random);
        used.addAll(blocks.values());
        if (round % 2 == 0 && random.nextBoolean()) {
          var listed =
              new PoolImage(new SnapshotId("v", "s", new UUID(0, version)), false, BLOCKS, "");
          images.add(new PoolContents.Image(listed, blocks.size()));
          storage.files().put(images.getLast().fileName(), new TreeMap<>(blocks));
          retained.addAll(blocks.values());
        } else {
          members.add(
              new PoolFile(
                  new MemberFileName("v", new UUID(0, 0), version, false), BLOCKS, blocks.size()));
          storage.files().put(members.getLast().name().toString(), new TreeMap<>(blocks));
        }
      }

      Sharing sharing =
          Sharing.UNKNOWN.remeasure(storage, members, images, new HashMap<>(), new AtomicLong());
      if (random.nextBoolean()) {
        sharing = sharing.remeasure(storage, members, images, new HashMap<>(), new AtomicLong());
      }

      assertThat(sharing.charges(images)).isEqualTo(retained.size());
      long own =
          sharing
              .space(new PoolContents(1000, used.size(), 1, true, members, images))
              .memberBytes();
      long least = images.isEmpty() || members.size() < 2 ? used.size() : retained.size();
      assertThat(own).isBetween(least, (long) used.size());
    }
  }

  private static void change(Map<Long, Long> blocks, long version, Random random) {
    for (int i = 0; i < 4; i++) {
      long end = 1 + random.nextLong(BLOCKS);
      for (long at = Math.max(0, end - random.nextLong(12)); at < end; at++) {
        if (i == 0) {
          blocks.remove(at);
        } else {
          blocks.put(at, version * BLOCKS + at);
        }
      }
    }
  }
}
