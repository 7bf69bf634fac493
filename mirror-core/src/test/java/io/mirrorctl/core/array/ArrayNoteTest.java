package io.mirrorctl.core.array;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.ArrayNoteArea;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests that the note that an array's user stores on the disks moves with the disks. */
class ArrayNoteTest {
  private static final ArrayOptions FORCE = ArrayOptions.DEFAULT.withForce(true);

  /** The data begins at 1 MiB. */
  private static final SectorRange NOTE_AREA = SectorRange.ofLength(1024, 512);

  @ParameterizedTest
  @EnumSource(BitmapKind.class)
  void eachDiskStoresTheNoteAndItSurvivesARestart(BitmapKind kind) throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(kind, 2);
    try (LocalMirror mirror = ArrayRig.assemble(FORCE, disks)) {
      assertThat(text(mirror)).isEmpty();
      assertThat(mirror.array().note().write("first")).isPositive();
      assertThat(mirror.array().note().write("second")).isPositive();
    }
    for (SimDisk one : ArrayRig.reopen(disks)) {
      var alone = FORCE.withRun(true).withReadOnly(true);
      try (LocalMirror mirror = ArrayRig.assemble(alone, List.of(one))) {
        assertThat(text(mirror)).isEqualTo("second");
      }
    }
  }

  @Test
  void aNoteCanBeRemoved() throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(2);
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      assertThat(mirror.array().note().write("text")).isPositive();
      assertThat(mirror.array().note().write("")).isPositive();
      assertThat(text(mirror)).isEmpty();
    }
    try (LocalMirror mirror = ArrayRig.assemble(ArrayRig.reopen(disks))) {
      assertThat(text(mirror)).isEmpty();
    }
  }

  @Test
  void aDiskThatIsAddedLaterGetsTheNote() throws Exception {
    List<SimDisk> disks = ArrayRig.newDisks(2);
    var third = new SimDisk("third", ArrayRig.DISK_BYTES);
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      assertThat(mirror.array().note().write("text")).isPositive();
      mirror.array().members().fail(disks.get(0).name());
      mirror.array().members().add(third, false);
      await().atMost(TestTimeout.AFTER).until(() -> !mirror.array().status().degraded());
      await().atMost(TestTimeout.AFTER).until(() -> holds(third, "text"));
    }
  }

  private static String text(LocalMirror mirror) throws IOException {
    return mirror.array().note().read().map(ArrayNoteArea.Note::text).orElse("");
  }

  private static boolean holds(SimDisk disk, String text) {
    return new String(disk.peek(NOTE_AREA.startBytes(), (int) NOTE_AREA.lengthBytes()), ISO_8859_1)
        .contains(text);
  }

  /** This happens when a removed disk returns with its old note. */
  @Test
  void theNewestNoteWins() throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(2);
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      assertThat(mirror.array().note().write("old")).isPositive();
      byte[] old = disks.get(0).peek(NOTE_AREA.startBytes(), (int) NOTE_AREA.lengthBytes());
      assertThat(mirror.array().note().write("new")).isPositive();
      disks.get(0).corrupt(NOTE_AREA.startBytes(), old);
      assertThat(text(mirror)).isEqualTo("new");
      await().atMost(TestTimeout.AFTER).until(() -> holds(disks.get(0), "new"));
    }
  }

  @Test
  void aTextThatIsTooLongLeavesNoNote() throws IOException {
    try (LocalMirror mirror = ArrayRig.assemble(ArrayRig.newDisks(2))) {
      assertThat(mirror.array().note().write("text")).isPositive();
      assertThat(mirror.array().note().write("x".repeat(ArrayNoteArea.MAX_TEXT_BYTES + 1)))
          .isZero();
      assertThat(text(mirror)).isEmpty();
    }
  }

  @Test
  void aDiskThatCannotStoreTheNoteIsFailedUnlessItIsTheLast() throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(2);
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      disks.get(0).inject(SimFault.writes(NOTE_AREA, IoFailure.MEDIUM));
      assertThat(mirror.array().note().write("text")).isPositive();
      assertThat(mirror.array().status().degraded()).isTrue();
      disks.get(1).inject(SimFault.writes(NOTE_AREA, IoFailure.MEDIUM));
      assertThatThrownBy(() -> mirror.array().note().write("other"))
          .isInstanceOf(IOException.class);
    }
  }

  @ParameterizedTest
  @EnumSource(BitmapKind.class)
  void aUseThatDoesNotMaintainTheNoteMakesItStale(BitmapKind kind) throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(kind, 2);
    try (LocalMirror mirror = ArrayRig.assemble(FORCE, disks)) {
      assertThat(mirror.array().note().write("text")).isOne();
    }
    for (int use = 0; use < 5; use++) {
      disks = ArrayRig.reopen(disks);
      try (LocalMirror mirror = ArrayRig.assemble(FORCE, disks)) {
        if (use == 2) {
          continue;
        }
        ArrayNote note = mirror.array().note();
        note.maintain();
        ArrayNoteArea.Note found = note.read().orElseThrow();
        assertThat(note.isStale(found)).as("use %d", use).isEqualTo(use > 2);
        assertThat(found.seal() == 0).as("valid after a crash").isEqualTo(use < 2);
        assertThat(found.number()).isOne();
      }
    }
  }
}
