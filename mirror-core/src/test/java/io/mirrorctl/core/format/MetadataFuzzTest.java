package io.mirrorctl.core.format;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.primitives.ImmutableIntArray;
import com.sun.management.ThreadMXBean;
import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.content.DiskReuseDetector;
import io.mirrorctl.core.format.content.ExistingDataDetector;
import io.mirrorctl.tiers.Shard;
import java.io.IOException;
import java.lang.management.BufferPoolMXBean;
import java.lang.management.ManagementFactory;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/**
 * Fuzzes the metadata of members with random changes. Reading must always return a result, quickly
 * and with little memory. A failure reports a seed and a number, and {@code -Dfuzz.seed=S
 * -Dfuzz.number=N} runs only that case.
 */
@Tag("slow")
class MetadataFuzzTest {
  /** The allocation limit, which is enough to read the headers of the maximum number of slots. */
  private static final long MAX_ALLOCATED = 1 << 20;

  /**
   * The maximum number of bitmap bytes that are read from one image. The remaining bytes are
   * handled in the same way.
   */
  private static final long MAX_BITMAP_BYTES = 1 << 16;

  private static final BufferPoolMXBean DIRECT_MEMORY =
      ManagementFactory.getPlatformMXBeans(BufferPoolMXBean.class).stream()
          .filter(pool -> pool.getName().equals("direct"))
          .findFirst()
          .orElseThrow();

  private static final ThreadMXBean THREADS = (ThreadMXBean) ManagementFactory.getThreadMXBean();

  private final TreeMap<String, Integer> outcomes = new TreeMap<>();
  private int examined;

  private static List<MutatedMember.Original> originals() {
    var originals = new ArrayList<MutatedMember.Original>();
    for (KernelFixture fixture : KernelFixture.all()) {
      byte[] image = fixture.image(0);
      originals.add(
          new MutatedMember.Original(ByteBuffer.wrap(Arrays.copyOf(image, 32768)), image.length));
    }
    BadBlockLog bad =
        BadBlockLog.of(List.of(new SectorRange(3000, 3008), new SectorRange(9000, 9999)));
    Superblock internal = Samples.withBadBlockLog(Samples.internal());
    Superblock plain = Samples.withBadBlockLog(Samples.plain());
    Superblock odd =
        Samples.clustered().toBuilder()
            .with(SuperblockFeature.RECOVERY_OFFSET)
            .recoveryOffset(4096)
            .devRoles(ImmutableIntArray.of(0, 1, 0xFFFF))
            .keepsNeverWrittenMark(true)
            .build();
    Superblock full = plain.toBuilder().devRoles(ImmutableIntArray.copyOf(new int[1920])).build();
    for (Samples.Head head :
        List.of(
            Samples.head().put(internal, Samples.internalHeader()).put(internal, bad),
            Samples.head().put(plain).put(plain, bad),
            Samples.head().put(full),
            Samples.head().put(odd, Samples.clusteredHeader(5)),
            Samples.head().put(plain.toBuilder().superOffset(0).build()))) {
      originals.add(
          new MutatedMember.Original(
              ByteBuffer.wrap(Arrays.copyOf(head.bytes(), 32768)),
              Samples.DEVICE_SECTORS * SectorRange.SECTOR_BYTES));
    }
    return originals;
  }

  /** Covers bug A9. */
  @Test
  @Timeout(value = 5, unit = TimeUnit.MINUTES, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
  void mutatedMembersAreReadWithoutAnException() {
    run(Seeds.count(20_000), new Shard(1, 1));
  }

  @Test
  @Tag("nightly")
  @Timeout(value = 60, unit = TimeUnit.MINUTES, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
  void aMillionMutatedMembersAreReadWithoutAnException() {
    run(1_200_000, Shard.current());
  }

  private void run(int count, Shard shard) {
    var originals = originals();
    long seed = Long.getLong("fuzz.seed", 20261120L + count + Seeds.first());
    Long only = Long.getLong("fuzz.number");
    long first = only == null ? shard.start(0, count) : only;
    long end = only == null ? shard.end(0, count) : only + 1;
    long peakAllocated = 0;
    for (long number = first; number < end; number++) {
      try {
        peakAllocated =
            Math.max(peakAllocated, examine(new MutatedMember(originals, seed, number).device()));
      } catch (IOException | RuntimeException | AssertionError e) {
        throw new AssertionError(
            "member -Dfuzz.seed=%s -Dfuzz.number=%s".formatted(seed, number), e);
      }
    }
    System.getLogger(MetadataFuzzTest.class.getName())
        .log(
            System.Logger.Level.INFO,
            "{0} members, seed {1}, at most {2} bytes allocated: {3}",
            end - first,
            Long.toString(seed),
            peakAllocated,
            outcomes);
    if (only == null) {
      // Each kind of outcome must occur often, which shows that the mutations get past the first
      // check.
      assertThat(outcomes.values()).as("%s", outcomes).allMatch(n -> n >= (end - first) / 1000);
      assertThat(outcomes).hasSizeGreaterThanOrEqualTo(11);
    }
  }

  /** Exercises all accessors of the metadata, and returns the bytes that reading it allocated. */
  long examine(MemoryImage device) throws IOException {
    long directBefore = DIRECT_MEMORY.getMemoryUsed();
    MemberMetadata metadata = MemberMetadata.read(device); // The first call loads classes.
    long before = THREADS.getCurrentThreadAllocatedBytes();
    MemberMetadata again = MemberMetadata.read(device);
    long allocated = THREADS.getCurrentThreadAllocatedBytes() - before;
    assertThat(again).isEqualTo(metadata);
    // The garbage collector may free memory in the meantime, so one run can miss an allocation, but
    // many runs do not.
    assertThat(DIRECT_MEMORY.getMemoryUsed() - directBefore).isLessThan(MAX_ALLOCATED);
    assertThat(allocated).isLessThan(MAX_ALLOCATED);
    assertThat(device.bytesRead()).isLessThan(64 << 20);
    var _ = NeverWrittenMark.isOn(device);
    count(metadata.superblock());
    metadata.superblock().examinable().ifPresent(MetadataFuzzTest::use);
    if (metadata.superblock() instanceof SuperblockReadResult.Valid(Superblock s)) {
      assertInside(s, metadata.deviceSectors());
      assertAreasInside(s, metadata);
    }
    assertThat(metadata.bitmapHeaders()).hasSizeLessThanOrEqualTo(BitmapHeaderCodec.MAX_NODES);
    long bits = 0;
    for (int slot = 0; slot < metadata.bitmapHeaders().size(); slot++) {
      BitmapHeaderReadResult read = metadata.bitmapHeaders().get(slot);
      count(read);
      if (read instanceof BitmapHeaderReadResult.Valid(BitmapHeader header)) {
        assertThat(BitmapHeaderCodec.decode(BitmapHeaderCodec.encode(header))).isEqualTo(read);
        bits += header.geometry().bitmapBytes();
        if (metadata.bitmapArea().isPresent() && bits <= MAX_BITMAP_BYTES) {
          readBits(metadata, device, slot);
        }
      }
    }
    count(metadata.badBlockLog());
    if (metadata.badBlockLog() instanceof BadBlockLogReadResult.Valid(BadBlockLog log)) {
      for (SectorRange range : log.ranges()) {
        assertThat(range.end()).isLessThanOrEqualTo(metadata.deviceSectors());
      }
    }
    assertThat(ExistingDataDetector.find(device).orElse("something")).isNotEmpty();
    if (examined++ % 16 == 0) { // This check copies 1 MiB.
      assertThat(DiskReuseDetector.find(device, metadata).orElse("somebody")).isNotEmpty();
    }
    assertThat(metadata.toString()).isNotEmpty();
    return allocated;
  }

  private static void readBits(MemberMetadata metadata, MemoryImage device, int slot)
      throws IOException {
    long before = THREADS.getCurrentThreadAllocatedBytes();
    BitmapSlotImage image = metadata.readSlot(device, slot);
    long allocated = THREADS.getCurrentThreadAllocatedBytes() - before;
    assertThat(allocated).isLessThan(image.geometry().bitmapBytes() + (1 << 16));
    long dirty = 0;
    for (BitmapSlotImage.ChunkRange range : image.dirtyRanges()) {
      dirty += range.last() - range.first() + 1;
    }
    assertThat(dirty).isEqualTo(image.dirtyChunks());
  }

  static void use(Superblock s) {
    assertThat(s.ctimeInstant()).isNotNull();
    assertThat(s.utimeInstant()).isNotNull();
    assertThat(s.role()).isBetween(0, 0xFFFF);
    assertThat(s.toBuilder().build()).isEqualTo(s);
    ByteBuffer encoded = SuperblockCodec.encode(s);
    assertThat(SuperblockCodec.decode(encoded, s.superOffset(), Long.MAX_VALUE).examinable())
        .contains(s);
  }

  /** Asserts the bounds on which the engine relies once a superblock is considered valid. */
  static void assertInside(Superblock s, long deviceSectors) {
    assertThat(s.size()).isBetween(1L, s.dataSize());
    assertThat(s.dataOffset() + s.dataSize()).isBetween(1L, deviceSectors);
    assertThat(s.dataOffset()).isGreaterThanOrEqualTo(9);
  }

  private static void assertAreasInside(Superblock s, MemberMetadata metadata) {
    metadata
        .bitmapArea()
        .ifPresent(area -> {
          assertThat(area.startSector()).isGreaterThanOrEqualTo(16);
          assertThat(area.range().end()).isLessThanOrEqualTo(s.dataOffset());
        });
    metadata
        .badBlockArea()
        .ifPresent(area -> {
          assertThat(area.start()).isGreaterThanOrEqualTo(16);
          assertThat(area.end()).isLessThanOrEqualTo(s.dataOffset());
        });
  }

  /**
   * Counts an outcome, which is one of the records nested in the interface that its reader returns.
   */
  private void count(Object outcome) {
    Class<?> type = outcome.getClass();
    outcomes.merge(
        type.getEnclosingClass().getSimpleName() + "." + type.getSimpleName(), 1, Integer::sum);
  }
}
