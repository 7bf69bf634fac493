package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ChecksumRig;
import io.mirrorctl.core.array.Mismatch;
import io.mirrorctl.core.array.NewVolume;
import io.mirrorctl.core.array.Scrubbing.Correction;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.resync.ScrubReport;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Tests that holes are passed in long steps, and that no data is mistaken for a hole. */
@ExtendWith(SuppressLogging.class)
class LargeHolesTest {
  private static final long MIB = 1 << 20;
  private static final int EXTENT = 64 << 10;
  private static final VolumeLayout LAYOUT = new VolumeLayout(2048 * MIB, 1);
  private static final long DATA = 700 * MIB + 3 * EXTENT;

  /** Steps of one MiB would need at least 2048 queries on each member. */
  private static final int MAX_QUERIES = 300;

  private final List<SimDisk> disks = List.of(file("a"), file("b"));
  private final AtomicInteger queries = new AtomicInteger();
  private final LocalMirror mirror;

  LargeHolesTest() throws IOException {
    new NewVolume("db", new UUID(1, 2), LAYOUT, 0, Optional.empty()).write(disks, Env.system());
    BlockDevice counted =
        new ForwardingDevice(disks.getFirst()) {
          @Override
          public List<Extent> extents(long offset, long length) throws IOException {
            queries.incrementAndGet();
            return disks.getFirst().extents(offset, length);
          }
        };
    mirror = ArrayRig.assemble(List.of(counted, disks.getLast()));
    awaitInSync(mirror);
  }

  @AfterEach
  void stop() throws IOException {
    mirror.close();
  }

  private static SimDisk file(String name) {
    return new SimDisk(name, LAYOUT.fileBytes());
  }

  /** Returns the parts of a member's data area that are not holes. */
  private static List<SectorRange> allocated(SimDisk disk) throws IOException {
    List<SectorRange> ranges = new ArrayList<>();
    for (long at = 0; at < LAYOUT.sizeBytes(); ) {
      for (BlockDevice.Extent extent :
          disk.extents(dataStart(disk) + at, LAYOUT.sizeBytes() - at)) {
        if (!extent.hole()) {
          ranges.add(SectorRange.coveringBytes(at, extent.length()));
        }
        at += extent.length();
      }
    }
    return ranges;
  }

  @Test
  void theChecksumsOfANewVolumeAreComputedInLongSteps() {
    assertThat(ChecksumRig.status(mirror).coveredBytes()).isEqualTo(LAYOUT.sizeBytes());
    assertThat(queries).hasValueBetween(1, MAX_QUERIES);
  }

  @Test
  void aCheckFindsDataOnOneMemberBetweenLargeHoles() throws IOException {
    disks.getLast().corrupt(dataStart(disks.getLast()) + DATA, bytes(7, 512));
    queries.set(0);

    ScrubReport report = ChecksumRig.scrub(mirror, new Correction.Off());

    assertThat(report.complete()).isTrue();
    assertThat(report.mismatches())
        .singleElement()
        .satisfies(found -> {
          assertThat(found.range()).isEqualTo(SectorRange.coveringBytes(DATA, 512));
          assertThat(found.wrong()).containsExactly("b");
        });
    assertThat(queries).hasValueBetween(1, MAX_QUERIES);
  }

  @Test
  void aHoleThatHasBeenFilledIsRead() throws IOException {
    var range = SectorRange.coveringBytes(640 * MIB, 128 * MIB);
    assertThat(mirror.array().scrubbing().holes(range)).containsExactly(range);
    disks.getLast().corrupt(dataStart(disks.getLast()) + DATA, bytes(7, 512));

    assertThat(mirror.array().scrubbing().check(range, new Correction.Off()))
        .as("the mismatches")
        .map(Mismatch::range)
        .containsExactly(SectorRange.coveringBytes(DATA, 512));
  }

  @Test
  void dataThatAllMembersHaveLostIsReported() throws IOException {
    write(mirror, DATA, 7, 4096);
    for (SimDisk disk : disks) {
      disk.discard(dataStart(disk) + DATA, EXTENT, WriteOption.NONE);
    }

    assertThat(ChecksumRig.scrub(mirror, new Correction.Off()).mismatches())
        .as("the lost sectors")
        .map(Mismatch::range)
        .containsExactly(SectorRange.coveringBytes(DATA, 4096));
  }

  @Test
  void aRebuildPreservesHolesAndErasesOldData() throws IOException {
    write(mirror, DATA, 7, 4096);
    SimDisk used = file("c");
    for (long old : List.of(100 * MIB, DATA - EXTENT, DATA, DATA + 5 * MIB)) {
      used.corrupt(dataStart(disks.getFirst()) + old, bytes(9, EXTENT));
    }
    mirror.array().members().fail("b");
    queries.set(0);

    mirror.array().members().add(used, true);
    ArrayRig.awaitInSync(mirror);

    assertThat(mirror.array().status().degraded()).isFalse();
    assertThat(queries).hasValueBetween(1, MAX_QUERIES);
    assertThat(allocated(used))
        .as("allocated ranges")
        .containsExactly(SectorRange.coveringBytes(DATA, EXTENT));
    assertThat(used.peek(dataStart(used) + DATA, EXTENT))
        .isEqualTo(disks.getFirst().peek(dataStart(used) + DATA, EXTENT));
  }

  @Test
  void aTargetThatHoldsDataIsZeroedInOrdinarySteps() throws IOException {
    SimDisk used = file("c");
    used.corrupt(dataStart(disks.getFirst()) + 100 * MIB, bytes(9, EXTENT));
    List<Long> lengths = new CopyOnWriteArrayList<>();
    used.setHook(request -> {
      if (request.kind() == SimOperation.Kind.ZERO) {
        lengths.add(request.length());
      }
    });
    mirror.array().members().fail("b");

    mirror.array().members().add(used, true);
    ArrayRig.awaitInSync(mirror);

    assertThat(allocated(used)).isEmpty();
    assertThat(lengths).isNotEmpty().allMatch(length -> length <= MIB);
  }

  @Test
  void aTrimFreesTheSpaceOnAllMembers() throws IOException {
    write(mirror, DATA, 7, EXTENT);
    assertThat(allocated(disks.getLast())).hasSize(1);

    mirror.array().device().discard(DATA, EXTENT, WriteOption.NONE);

    for (SimDisk disk : disks) {
      assertThat(allocated(disk)).isEmpty();
    }
  }
}
