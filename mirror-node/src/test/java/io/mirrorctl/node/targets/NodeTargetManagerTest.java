package io.mirrorctl.node.targets;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.state.LunRecordStore;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Test;

/** Tests how a node starts with its stored targets. */
class NodeTargetManagerTest extends SingleNodeFixture {

  @Test
  void storedTargetsAreRestoredCompletelyOrNotAtAll() throws IOException {
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.operations().change(map());
      assertThatThrownBy(this::open).hasMessageContaining("in use by another running node");
    }
    arrays.claimed.clear();
    try (NodeTargetManager again = open()) {
      assertThat(again.registry().list().getFirst().luns()).hasSize(1);
      assertThat(arrays.claimed).as("before the array is there").containsExactly(ARRAY);
    }
    Path file = directory.resolve("targets").resolve(DISKS + ".target");
    String stored = Files.readString(file);
    for (String bad :
        List.of(
            "",
            "{}",
            "null",
            stored.substring(0, stored.length() / 2),
            stored.replace("\"version\":1", "\"version\":2"),
            stored.replace(DISKS, DISKS + "2"),
            stored.replace("\"blockSize\":512", "\"blockSize\":513"))) {
      assertThat(bad).isNotEqualTo(stored);
      Files.writeString(file, bad);
      assertThatThrownBy(this::open).hasMessageContaining(file.toString());
    }
  }

  /** This applies in a cluster. Files stand in for the cluster's records here. */
  @Test
  void aNodeThatCannotTakeTargetsOverKeepsOthersFromWritingToThem() throws IOException {
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.operations().change(map());
    }
    Path stored = directory.resolve("targets");
    try (var node = new NodeTargetManager("n1", arrays, reports, Env.system())) {
      try (var records = new FileTargetStore(stored)) {
        node.startFailoverTargets(Optional.empty(), records, () -> true);
        node.stopFailoverTargets();
      }
      assertThat(arrays.claimed).as("another node has the LUN").containsExactly(ARRAY);

      Files.writeString(stored.resolve(DISKS + ".target"), "");
      try (var records = new FileTargetStore(stored)) {
        assertThatThrownBy(() -> node.startFailoverTargets(Optional.empty(), records, () -> true))
            .isInstanceOf(IOException.class);
        node.stopFailoverTargets();
      }
      assertThat(arrays.claimed).containsExactly(ARRAY);
      assertThat(node.registry().list()).hasSize(1);
    }
  }

  /** A store that returns targets sorted by name. */
  private record SortedStore(TargetStore files) implements TargetStore {
    @Override
    public List<TargetRecord> read() throws IOException {
      return files.read().stream().sorted(Comparator.comparing(TargetRecord::name)).toList();
    }

    @Override
    public void put(TargetRecord target) throws IOException {
      files.put(target);
    }

    @Override
    public void remove(String name) throws IOException {
      files.remove(name);
    }

    @Override
    public ReleasedLunNumbers releasedNumbers(String target) throws IOException {
      return files.releasedNumbers(target);
    }

    @Override
    public void putReleasedNumbers(String target, ReleasedLunNumbers numbers) throws IOException {
      files.putReleasedNumbers(target, numbers);
    }

    @Override
    public LunRecordStore lunRecordStore(UUID array) {
      return files.lunRecordStore(array);
    }

    @Override
    public SessionJournal.Store sessions() {
      return files.sessions();
    }

    @Override
    public void removeLun(UUID array) throws IOException {
      files.removeLun(array);
    }

    @Override
    public void close() throws IOException {
      files.close();
    }
  }

  @Test
  void retryingALoadDoesNotReopenLoadedArrays() throws IOException {
    String bad = DISKS + "2";
    try (NodeTargetManager targets = open()) {
      for (String target : List.of(DISKS, bad)) {
        targets.operations().change(new TargetChangeRequest.Create(target));
        targets
            .operations()
            .change(new TargetChangeRequest.Map(target, target.equals(bad) ? "other" : "vol"));
      }
    }
    Path stored = directory.resolve("targets");
    Path lun = stored.resolve(arrays.find("other").uuid() + ".lun");
    String record = Files.readString(lun);
    Files.writeString(lun, "cut off");
    arrays.opened.clear();
    try (var node = new NodeTargetManager("n1", arrays, reports, Env.system());
        var records = new SortedStore(new FileTargetStore(stored))) {
      assertThatThrownBy(() -> node.startFailoverTargets(Optional.empty(), records, () -> true))
          .isInstanceOf(IOException.class);
      assertThat(arrays.opened).contains(ARRAY);
      Files.writeString(lun, record);

      node.load();

      assertThat(arrays.opened).containsOnlyOnce(ARRAY);
      assertThat(node.registry().list()).hasSize(2);
      node.stopFailoverTargets();
    }
  }
}
