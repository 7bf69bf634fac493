package io.mirrorctl.node.targets;

import static io.mirrorctl.node.targets.ScsiCommandSender.WRITE;
import static io.mirrorctl.node.targets.ScsiCommandSender.outcome;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.format.ArrayNoteArea.Note;
import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.Reservations;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.HexFormat;
import java.util.List;
import org.junit.jupiter.api.Test;

/**
 * Tests what the LUN labels on an array's disks preserve when nodes lose their files or disks are
 * moved.
 */
class LunLabelUpdaterTest extends SingleNodeFixture {

  /** Registers a host and reserves the LUN for it. */
  private LunRecord reserve(NodeTargetManager targets) throws Exception {
    targets.operations().change(allow(HOST));
    Nexus host = connect(targets, HOST, () -> {});
    int lun = numberOf(targets);
    String none = "0".repeat(16);
    String key = "%016x".formatted(1);
    String rest = "0".repeat(16);
    assertThat(outcome(host, lun, "5f 00 00 0000 00000018 00", none + key + rest))
        .isEqualTo("GOOD");
    assertThat(outcome(host, lun, "5f 01 05 0000 00000018 00", key + none + rest))
        .isEqualTo("GOOD");
    host.close();
    LunRecord record = arrays.labels.label(ARRAY).record();
    assertThat(record.reservations().held()).isPresent();
    return record;
  }

  static TargetChangeRequest.Map mapWithOrigin(boolean moved, boolean copy) {
    return TargetChangeRequest.Map.builder(DISKS, "vol").moved(moved).copy(copy).build();
  }

  @Test
  void aNodeThatHasLostItsStateContinuesFromTheLabel() throws Exception {
    LunRecord before;
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.operations().change(map("other"));
      targets.operations().change(map());
      before = reserve(targets);
    }
    directory = Files.createTempDirectory(directory, "container");
    try (NodeTargetManager targets = open()) {
      var wanted = new WantedTarget(DISKS, List.of(map(), map("other")), List.of(allow(HOST)));
      assertThat(new TargetConfigApplier(List.of(wanted), targets).apply()).isEmpty();

      assertThat(targets.registry().localRecord(DISKS).orElseThrow().lun(1).orElseThrow().array())
          .isEqualTo("vol");
      LunRecord after = arrays.labels.label(ARRAY).record();
      assertThat(after.reservations()).isEqualTo(before.reservations());
      assertThat(after.identity()).isEqualTo(before.identity());
    }
  }

  @Test
  void anotherNodesLunIsServedOnlyAfterAnOperatorDeclaresItsOrigin() throws Exception {
    LunRecord before;
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.operations().change(map());
      before = reserve(targets);
    }
    Path first = directory;
    directory = Files.createTempDirectory(directory, "n2");
    arrays.labels = new FakeLunLabels("node n2", arrays.labels.notes());
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      assertThatThrownBy(() -> targets.operations().change(map()))
          .hasMessageContaining("LUN 0 of %s on node n1".formatted(DISKS))
          .hasMessageContaining("--moved")
          .hasMessageContaining("--copy");
      assertThat(targets.registry().localRecord(DISKS).orElseThrow().luns()).isEmpty();

      targets.operations().change(mapWithOrigin(true, false));
      LunLabel now = arrays.labels.label(ARRAY);
      assertThat(now.owner()).isEqualTo("node n2");
      assertThat(now.record().reservations()).isEqualTo(before.reservations());

      targets.operations().change(new TargetChangeRequest.Unmap(DISKS, 0));
      assertThat(arrays.labels.label(ARRAY).isUnmapped()).isTrue();
      assertThat(arrays.labels.label(ARRAY).record())
          .isEqualTo(LunRecord.initial(before.identity()));
      assertThatThrownBy(() -> targets.operations().change(mapWithOrigin(true, false)))
          .hasMessageContaining("omit --moved");
      targets.operations().change(mapWithOrigin(false, true));
      assertThat(targets.registry().list().getFirst().luns().getFirst().identity())
          .startsWith("naa.3")
          .doesNotContain(HexFormat.of().toHexDigits(before.identity()));
    }
    directory = first;
    arrays.labels = new FakeLunLabels("node n1", arrays.labels.notes());
    // This node has the LUN in its files, and does not know about the other node.
    try (NodeTargetManager targets = open()) {
      Nexus host = connect(targets, HOST, () -> {});
      assertThat(outcome(host, 0, WRITE, "00".repeat(512))).isNotEqualTo("GOOD");
      host.close();
      assertThat(targets.registry().list().getFirst().luns().getFirst().state())
          .isEqualTo("foreign");
    }
  }

  private static Reservations reservations(NodeTargetManager targets) {
    return targets.registry().unit(ARRAY).orElseThrow().state().record().reservations();
  }

  private void copyState(Path from, Path to) throws IOException {
    Files.createDirectories(to);
    try (var files = Files.list(from)) {
      for (Path file : files.toList()) {
        Files.copy(file, to.resolve(file.getFileName()), StandardCopyOption.REPLACE_EXISTING);
      }
    }
  }

  /**
   * This happens when an older state directory is restored, or when another release has changed
   * only the files.
   */
  @Test
  void theNewerOfFilesAndDisksTakesPrecedence() throws Exception {
    Path state = directory.resolve("targets");
    Path old = directory.resolve("old");
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.operations().change(map());
      copyState(state, old);
      LunRecord _ = reserve(targets);
    }
    Path late = directory.resolve("late");
    copyState(state, late);
    copyState(old, state);
    try (NodeTargetManager targets = open()) {
      assertThat(targets.registry().list().getFirst().luns().getFirst().state()).isEqualTo("ready");
      assertThat(reservations(targets).held()).as("the disks are newer").isPresent();
    }
    Path record = state.resolve(ARRAY + ".lun");
    Files.copy(old.resolve(ARRAY + ".lun"), record, StandardCopyOption.REPLACE_EXISTING);
    try (NodeTargetManager targets = open()) {
      assertThat(targets.registry().list().getFirst().luns().getFirst().state()).isEqualTo("ready");
      assertThat(reservations(targets).held())
          .as("an earlier release has changed the file")
          .isEmpty();
    }
  }

  @Test
  void anUnmappedArrayIsNewEvenIfItsDisksWereOfflineThen() throws Exception {
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.operations().change(map());
      LunRecord _ = reserve(targets);
      arrays.labels.unreachable().add(ARRAY);
      targets.operations().change(new TargetChangeRequest.Unmap(DISKS, 0));
      arrays.labels.unreachable().clear();
      targets.operations().change(new TargetChangeRequest.Create(DISKS + "2"));
      targets.operations().change(new TargetChangeRequest.Map(DISKS + "2", "vol"));
      assertThat(arrays.labels.label(ARRAY).record().reservations()).isEqualTo(Reservations.NONE);
    }
  }

  @Test
  void aCopyKeepsItsOwnNameWhenItIsMappedAgain() throws Exception {
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.operations().change(mapWithOrigin(false, true));
      String name = targets.registry().list().getFirst().luns().getFirst().identity();
      targets.operations().change(new TargetChangeRequest.Unmap(DISKS, 0));
      targets.operations().change(map());
      assertThat(targets.registry().list().getFirst().luns().getFirst().identity()).isEqualTo(name);
    }
  }

  /**
   * Otherwise, a host that addresses the array by its old LUN number would write to the new array.
   */
  @Test
  void anArrayKeepsTheNumberOnItsDisksBesideNewOnes() throws Exception {
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.operations().change(map());
    }
    directory = Files.createTempDirectory(directory, "container");
    try (NodeTargetManager targets = open()) {
      var wanted = new WantedTarget(DISKS, List.of(map("new"), map()), List.of());
      assertThat(new TargetConfigApplier(List.of(wanted), targets).apply()).isEmpty();
      assertThat(numberOf(targets)).isZero();
      assertThat(targets.registry().localRecord(DISKS).orElseThrow().luns()).hasSize(2);
    }
  }

  @Test
  void aLabelOfAnEarlierReleaseGetsItsBlockSizesAndKeepsItsReservations() throws Exception {
    LunRecord before;
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.operations().change(map());
      before = reserve(targets);
    }
    arrays.labels.notes().compute(ARRAY, (_, note) -> new Note(note.number(), note.text()));
    try (NodeTargetManager targets = open()) {
      assertThat(targets.registry().unit(ARRAY).orElseThrow().isReady()).isTrue();
      assertThat(arrays.labels.label(ARRAY).blocks()).contains(new LunLabel.Blocks(512, 4096));
      assertThat(arrays.labels.label(ARRAY).record().reservations())
          .isEqualTo(before.reservations());
    }
  }

  @Test
  void staleReservationsAreNeverRestored() throws Exception {
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.operations().change(map());
      var _ = reserve(targets);
    }
    arrays.labels.notes().compute(ARRAY, (_, note) -> note.withSeal(7));
    directory = Files.createTempDirectory(directory, "container");
    var forced = TargetChangeRequest.Map.builder(DISKS, "vol").force(true).moved(true).build();
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      arrays.tailWriteFails = true;
      assertThatThrownBy(() -> targets.operations().change(forced))
          .hasMessageContaining("cannot be written");
      arrays.tailWriteFails = false;
      for (TargetChangeRequest.Map map : List.of(map(), mapWithOrigin(true, false))) {
        assertThatThrownBy(() -> targets.operations().change(map))
            .hasMessageContaining("--moved --force");
      }
      targets.operations().change(forced);
      assertThat(reservations(targets)).isEqualTo(Reservations.NONE);
    }
  }

  @Test
  void aMapThatACrashInterruptedKeepsTheReservationsWhenItIsRepeated() throws Exception {
    Path state = directory.resolve("targets");
    Path old = directory.resolve("old");
    LunRecord before;
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      copyState(state, old);
      targets.operations().change(map());
      before = reserve(targets);
    }
    copyState(old, state); // The record and the label exist, but the target lacks the LUN.
    try (NodeTargetManager targets = open()) {
      targets.operations().change(mapWithOrigin(true, false));
      assertThat(reservations(targets)).isEqualTo(before.reservations());
    }
  }

  @Test
  void aStaleLabelDoesNotReplaceAnOlderRecord() throws Exception {
    Path state = directory.resolve("targets");
    Path old = directory.resolve("old");
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.operations().change(map());
      copyState(state, old);
      var _ = reserve(targets);
    }
    copyState(old, state);
    arrays.labels.notes().compute(ARRAY, (_, note) -> note.withSeal(7));

    try (NodeTargetManager targets = open()) {

      assertThat(targets.registry().unit(ARRAY).orElseThrow().isReady()).isFalse();
      targets.operations().change(new TargetChangeRequest.Unmap(DISKS, 0));
      targets.operations().change(map());
      assertThat(targets.registry().unit(ARRAY).orElseThrow().isReady()).isTrue();
    }
  }
}
