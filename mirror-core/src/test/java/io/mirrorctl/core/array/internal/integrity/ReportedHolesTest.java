package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.NewVolume;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Tests the large holes that an array reports to its clients. */
@ExtendWith(SuppressLogging.class)
class ReportedHolesTest {
  private static final long MIB = 1 << 20;
  private static final int EXTENT = 64 << 10;
  private static final long SIZE = 256 * MIB;
  private static final long DATA = 100 * MIB + 3 * EXTENT;
  private static final SectorRange WRITTEN = SectorRange.coveringBytes(DATA, EXTENT);

  private final AtomicInteger queries = new AtomicInteger();

  private static List<SimDisk> files(long bytes) {
    return List.of(new SimDisk("a", bytes), new SimDisk("b", bytes));
  }

  private static List<SimDisk> volume() throws IOException {
    var layout = new VolumeLayout(SIZE, 1);
    List<SimDisk> disks = files(layout.fileBytes());
    new NewVolume("db", new UUID(1, 2), layout, 0, Optional.empty()).write(disks, Env.system());
    return disks;
  }

  private BlockDevice counted(SimDisk disk) {
    return new ForwardingDevice(disk) {
      @Override
      public List<Extent> extents(long offset, long length) throws IOException {
        queries.incrementAndGet();
        return disk.extents(offset, length);
      }
    };
  }

  /** Returns the ranges that a client must read. */
  private static List<SectorRange> data(LocalMirror mirror, long from, long to) throws IOException {
    List<SectorRange> ranges = new ArrayList<>();
    for (long at = from; at < to; ) {
      for (BlockDevice.Extent extent : mirror.device().extents(at, to - at)) {
        if (!extent.zero()) {
          ranges.add(SectorRange.coveringBytes(at, extent.length()));
        }
        at += extent.length();
      }
    }
    return ranges;
  }

  @Test
  void aLargeHoleTakesOneQueryForEachMember() throws IOException {
    List<SimDisk> disks = volume();
    try (LocalMirror mirror = ArrayRig.assemble(disks.stream().map(this::counted).toList())) {
      awaitInSync(mirror);
      write(mirror, DATA, 7, EXTENT);
      queries.set(0);

      assertThat(mirror.device().extents(0, SIZE))
          .containsExactly(new BlockDevice.Extent(DATA, true, true));
      assertThat(queries).hasValue(2);
      assertThat(data(mirror, 0, SIZE)).containsExactly(WRITTEN);
    }
  }

  @Test
  void dataThatOneMemberHasLostIsNoHole() throws IOException {
    for (int damaged = 0; damaged < 2; damaged++) {
      List<SimDisk> disks = volume();
      try (LocalMirror mirror = ArrayRig.assemble(disks)) {
        awaitInSync(mirror);
        write(mirror, DATA, 7, EXTENT);
        disks.get(damaged).discard(dataStart(disks.get(damaged)) + DATA, EXTENT, WriteOption.NONE);
        assertThat(data(mirror, 0, SIZE)).as("a false hole").anyMatch(r -> r.contains(WRITTEN));

        mirror.array().members().fail(disks.get(1 - damaged).name());
        assertThat(data(mirror, 0, SIZE)).as("a false hole").anyMatch(r -> r.contains(WRITTEN));
      }
    }
  }

  @Test
  void aSectorThatNoMemberCanReadIsNoHole() throws IOException {
    List<SimDisk> disks = files(SIZE);
    ArrayRig.createArray(BitmapKind.INTERNAL, disks);
    for (SimDisk disk : disks) {
      ArrayRig.logBad(disk, ArrayRig.onDisk(disk, DATA, EXTENT));
    }
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      assertThat(data(mirror, 0, 128 * MIB)).anyMatch(range -> range.contains(WRITTEN));
    }
  }

  @Test
  void anUnalignedRangeHasTheExtentsOfItsSectors() throws IOException {
    try (LocalMirror mirror = ArrayRig.assemble(volume())) {
      awaitInSync(mirror);
      assertThat(mirror.device().extents(0, SIZE - 1))
          .containsExactly(new BlockDevice.Extent(SIZE - 1, true, true));
      write(mirror, DATA, 7, EXTENT);

      assertThat(data(mirror, 1, SIZE - 1)).containsExactly(WRITTEN);
      assertThat(mirror.device().extents(DATA - 3, 5))
          .containsExactly(
              new BlockDevice.Extent(3, true, true), new BlockDevice.Extent(2, false, false));
      assertThat(mirror.device().extents(SIZE - 1, 1))
          .containsExactly(new BlockDevice.Extent(1, true, true));
    }
  }
}
