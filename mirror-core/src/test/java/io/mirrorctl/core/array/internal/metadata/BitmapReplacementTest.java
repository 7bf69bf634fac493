package io.mirrorctl.core.array.internal.metadata;

import static io.mirrorctl.core.array.ArrayRig.CHUNK;
import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.assertEqualData;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.NextBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapHeaderReadResult;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.List;
import java.util.SplittableRandom;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests changing the kind of an array's bitmap when the array is stopped. */
class BitmapReplacementTest {
  private static final ArrayOptions FORCED = ArrayOptions.DEFAULT.withForce(true);

  private static NextBitmap next(BitmapKind kind) {
    return switch (kind) {
      case NONE -> NextBitmap.NONE;
      case INTERNAL -> new NextBitmap(kind, 1, "", CHUNK);
      case CLUSTERED -> new NextBitmap(kind, 4, "c", CHUNK);
    };
  }

  private static List<SimDisk> change(List<SimDisk> disks, BitmapKind kind) throws IOException {
    try (LocalMirror mirror = assemble(FORCED, disks)) {
      mirror.array().changeBitmapAtStop(next(kind));
    }
    List<SimDisk> now = reopen(disks);
    for (SimDisk disk : now) {
      MemberMetadata metadata = MemberMetadata.read(disk);
      assertThat(metadata.bitmapKind()).isEqualTo(kind);
      assertThat(metadata.bitmapHeaders())
          .hasSize(next(kind).slots())
          .allMatch(BitmapHeaderReadResult.Valid.class::isInstance);
    }
    return now;
  }

  /** Corresponds to mdadm's test 05r1-remove-internalbitmap. */
  @Test
  void anArrayConvertsBetweenAllKindsAndKeepsItsDataWithoutCopying() throws IOException {
    List<SimDisk> disks = ArrayRig.disks(2);
    ArrayRig.createArray(BitmapKind.CLUSTERED, disks);
    try (LocalMirror mirror = assemble(FORCED, disks)) {
      write(mirror, 5 * CHUNK, 3, (int) CHUNK);
    }
    disks = reopen(disks);
    for (BitmapKind kind :
        List.of(
            BitmapKind.NONE,
            BitmapKind.INTERNAL,
            BitmapKind.NONE,
            BitmapKind.CLUSTERED,
            BitmapKind.NONE)) {
      disks = change(disks, kind);
      try (LocalMirror mirror = assemble(FORCED, disks)) {
        assertThat(mirror.array().status().neededChunks()).as("with %s", kind).isZero();
        assertThat(read(mirror, 5 * CHUNK, (int) CHUNK)).isEqualTo(bytes(3, (int) CHUNK));
      }
      disks = reopen(disks);
    }
  }

  @Test
  void aBitmapCannotBeReplacedDirectlyOrRemovedDuringAResync() throws IOException {
    List<SimDisk> disks = ArrayRig.disks(2);
    ArrayRig.createArray(BitmapKind.INTERNAL, disks);
    try (LocalMirror mirror = assemble(disks)) {
      assertThatThrownBy(() -> mirror.array().changeBitmapAtStop(next(BitmapKind.CLUSTERED)))
          .hasMessageContaining("must be removed first");
      mirror.sync().pause();
      ArrayInternals.of(mirror.array()).bitmap().markNeeded(new SectorRange(0, 8));
      assertThatThrownBy(() -> mirror.array().changeBitmapAtStop(NextBitmap.NONE))
          .hasMessageContaining("being copied");
    }
    assertThat(MemberMetadata.read(disks.get(0).reopen()).bitmapKind())
        .isEqualTo(BitmapKind.INTERNAL);
  }

  /**
   * After the crash, one member may record the old kind and the other the new kind, or their slots
   * may be partly written.
   */
  @Tag("slow")
  @ParameterizedTest
  @EnumSource(BitmapKind.class)
  void aCrashDuringTheStopLeavesTheOldOrNewBitmapAndLosesNoBit(BitmapKind kind) throws IOException {
    BitmapKind before = kind == BitmapKind.NONE ? BitmapKind.CLUSTERED : BitmapKind.NONE;
    boolean died = true;
    for (int operations = 1; died; operations++) {
      List<SimDisk> disks = ArrayRig.disks(2);
      ArrayRig.createArray(before, disks);
      LocalMirror mirror = assemble(FORCED, disks);
      write(mirror, 7 * CHUNK, 9, (int) CHUNK);
      mirror.array().changeBitmapAtStop(next(kind));
      var left = new AtomicInteger(operations);
      List<SimDisk> hooked = disks;
      var random = new SplittableRandom(operations);
      for (SimDisk disk : disks) {
        disk.setHook(operation -> {
          if (operation.kind() != SimOperation.Kind.READ && left.decrementAndGet() == 0) {
            hooked.forEach(one -> one.powerCut(random));
          }
        });
      }
      try {
        mirror.close();
      } catch (IOException e) {
        // The power has failed.
      }
      died = left.get() <= 0;
      disks.forEach(disk -> disk.setHook(_ -> {}));
      disks = reopen(disks);
      try (LocalMirror after = assemble(FORCED, disks)) {
        assertThat(after.array().status().bitmapKind()).isIn(before, kind);
        awaitInSync(after);
        assertEqualData(disks.get(0), disks.get(1));
        write(after, 0, 1, (int) CHUNK);
      }
      disks = reopen(disks);
      assertEqualData(disks.get(0), disks.get(1));
      assertThat(MemberMetadata.read(disks.get(0)).bitmapKind())
          .isEqualTo(MemberMetadata.read(disks.get(1)).bitmapKind());
    }
  }
}
