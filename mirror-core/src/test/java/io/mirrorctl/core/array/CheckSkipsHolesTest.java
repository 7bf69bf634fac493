package io.mirrorctl.core.array;

import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.createArray;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.disks;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.internal.io.ReadBalancingStrategy;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

/** Tests that a check skips the ranges that are holes on every member, and nothing else. */
class CheckSkipsHolesTest {
  private static final long UNIT = ReadBalancingStrategy.UNIT_BYTES;

  private final List<SimDisk> disks = disks(3);

  private static List<SectorRange> check(LocalMirror mirror) throws IOException {
    List<SectorRange> differing = new ArrayList<>();
    Scrubbing scrubbing = mirror.array().scrubbing();
    for (SectorRange next = scrubbing.next(0); !next.isEmpty(); next = scrubbing.next(next.end())) {
      for (Mismatch mismatch : scrubbing.check(next, new Scrubbing.Correction.Off())) {
        differing.add(mismatch.range());
      }
    }
    return differing;
  }

  @Test
  void holesOfAllMembersAreNotRead() throws IOException {
    createArray(BitmapKind.INTERNAL, disks);
    try (LocalMirror mirror = assemble(disks)) {
      ArrayRig.write(mirror, UNIT + 4096, 7, 4096);
      disks.forEach(SimDisk::clearLog);

      assertThat(check(mirror)).isEmpty();

      assertThat(disks).allMatch(disk -> disk.count(SimOperation.Kind.READ) == 1);
    }
  }

  @Test
  void dataOnOnlyOneMemberIsReportedAsAMismatch() throws IOException {
    createArray(BitmapKind.INTERNAL, disks);
    long first = 3 * UNIT;
    long last = UNIT - 512;
    disks.get(2).corrupt(dataStart(disks.get(2)) + first, bytes(7, 512));
    disks.get(1).corrupt(dataStart(disks.get(1)) + last, bytes(7, 512));
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(check(mirror))
          .containsExactly(
              SectorRange.coveringBytes(last, 512), SectorRange.coveringBytes(first, 512));
    }
  }
}
