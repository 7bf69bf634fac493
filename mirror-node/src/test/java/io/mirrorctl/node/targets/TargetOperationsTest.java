package io.mirrorctl.node.targets;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.iscsi.IscsiTargetLookup;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.scsi.Nexus;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Test;

/** Tests operator commands while initiators are connected and disks fail. */
class TargetOperationsTest extends SingleNodeFixture {

  private static TargetChangeRequest.Map atomic() {
    return TargetChangeRequest.Map.builder(DISKS, "vol").atomic(true).build();
  }

  @Test
  void unmappingReleasesTheArrayEvenIfItsRedoAreaCannotBeErased() throws IOException {
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.operations().change(atomic());
      arrays.tailWriteFails = true;
      assertThatThrownBy(() -> targets.operations().change(new TargetChangeRequest.Unmap(DISKS, 0)))
          .hasMessageContaining("cannot be written");
      assertThat(arrays.claimed).isEmpty();
    }
  }

  @Test
  void anArrayWhoseRecordCannotBeWrittenKeepsItsSize() throws IOException {
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      Path obstacle = directory.resolve("targets").resolve(ARRAY + ".lun").resolve("directory");
      Files.createDirectories(obstacle);
      assertThatThrownBy(() -> targets.operations().change(atomic()))
          .isInstanceOf(IOException.class);
      assertThat(arrays.atomic).isEmpty();
      assertThat(arrays.claimed).isEmpty();
    }
  }

  @Test
  void anArrayHasAtomicWritesWhileItIsMappedAsAnAtomicLun() throws IOException {
    Path file = directory.resolve("targets").resolve(DISKS + ".target");
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.operations().change(atomic());
      assertThat(arrays.atomic).containsExactly(ARRAY);
      assertThat(Files.readString(file)).contains("\"atomic\":true");
    }
    try (NodeTargetManager targets = open()) {
      assertThat(targets.registry().list().getFirst().luns().getFirst().atomic()).isTrue();
      targets.operations().change(new TargetChangeRequest.Unmap(DISKS, 0));
      assertThat(arrays.atomic).isEmpty();

      targets.operations().change(map());
      // The record has the same form as before atomic writes existed.
      assertThat(Files.readString(file)).doesNotContain("atomic");
    }
    try (NodeTargetManager targets = open()) {
      assertThat(targets.registry().list().getFirst().luns().getFirst().atomic()).isFalse();
    }
  }

  @Test
  void onlyTheDeniedInitiatorLosesItsSessions() throws Exception {
    var ended = new AtomicInteger();
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.operations().change(allow(HOST));
      targets.operations().change(allow(HOST + "2"));
      var first = new AtomicReference<Nexus>();
      first.set(
          connect(
              targets,
              HOST,
              () -> {
                ended.incrementAndGet();
                Thread.ofVirtual().start(() -> first.get().close());
              }));
      Nexus _ = connect(targets, HOST + "2", () -> ended.addAndGet(100));
      assertThat(targets.registry().list().getFirst().sessions()).hasSize(2);

      targets.operations().change(new TargetChangeRequest.Deny(DISKS, HOST));
      assertThat(ended).hasValue(1);
      assertThat(targets.registry().list().getFirst().sessions())
          .as("the session ends before the change returns")
          .singleElement()
          .returns(HOST + "2", TargetStatus.Session::initiator);
      assertThatThrownBy(() -> connect(targets, HOST, () -> {}))
          .isInstanceOf(IscsiTargetLookup.UnavailableException.class);
    }
  }

  @Test
  void aTargetInUseIsNotDeleted() throws Exception {
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.operations().change(map());
      targets.operations().change(allow(HOST));
      Nexus nexus = connect(targets, HOST, () -> {});
      TargetRegistry.LunUsage use = targets.registry().localUsage(ARRAY).orElseThrow();
      assertThat(use).hasToString("LUN 0 of " + DISKS);
      assertThat(use.initiators()).containsExactly(HOST);
      assertThatThrownBy(() -> targets.operations().change(new TargetChangeRequest.Delete(DISKS)))
          .isInstanceOfSatisfying(
              CommandException.class, e -> assertThat(e.code()).isEqualTo(ExitCode.PROTECTED))
          .hasMessageContaining(HOST);

      nexus.close();
      assertThat(arrays.claimed).containsExactly(ARRAY);
      targets.operations().change(new TargetChangeRequest.Delete(DISKS));
      assertThat(arrays.closed).containsExactly(ARRAY);
      assertThat(arrays.claimed).isEmpty();
      assertThat(targets.registry().localUsage(ARRAY)).isEmpty();
    }
  }

  @Test
  void deletingATargetReleasesAllArraysExceptOneWithAHungDisk() throws IOException {
    for (String stuck : List.of("a", "b", "c")) {
      arrays.claimed.clear();
      try (NodeTargetManager targets = open()) {
        targets.operations().change(new TargetChangeRequest.Create(DISKS));
        for (String array : List.of("a", "b", "c")) {
          targets.operations().change(map(array));
        }
        arrays.stuck = Optional.of(stuck);
        assertThatThrownBy(() -> targets.operations().change(new TargetChangeRequest.Delete(DISKS)))
            .hasMessageContaining("a disk still has a request");
        arrays.stuck = Optional.empty();
        assertThat(targets.registry().list()).isEmpty();
        assertThat(arrays.claimed).containsExactly(arrays.find(stuck).uuid());
      }
    }
  }

  @Test
  void aNumberIsNotReusedWhileAHostMayStillUseItForTheOldArray() throws Exception {
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.operations().change(map());
      targets.operations().change(allow(HOST));
      Nexus host = connect(targets, HOST, () -> {});
      targets.operations().change(new TargetChangeRequest.Unmap(DISKS, 0));

      assertThat(targets.operations().change(map("other"))).contains("other is LUN 1");
      targets.operations().change(new TargetChangeRequest.Unmap(DISKS, 1));
      assertThatThrownBy(() -> targets.operations().change(map("other").withLun(0)))
          .isInstanceOf(CommandException.class)
          .hasMessageContaining(HOST)
          .hasMessageContaining("omit --lun");
      host.close();
      assertThat(targets.operations().change(map("other").withLun(0))).contains("other is LUN 0");
    }
    try (NodeTargetManager targets = open()) {
      // LUN 0 is in use, and LUN 1 belonged to the array named other.
      assertThat(targets.operations().change(map())).contains("vol is LUN 2");
    }
  }
}
