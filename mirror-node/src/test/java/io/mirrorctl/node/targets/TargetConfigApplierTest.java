package io.mirrorctl.node.targets;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.scsi.Nexus;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.Test;

/** Tests targets that are defined in the configuration. */
class TargetConfigApplierTest extends SingleNodeFixture {

  @Test
  void targetsAreUpdatedToMatchTheConfiguration() throws IOException {
    var only = new WantedTarget(DISKS, List.of(map()), List.of(allow(HOST)));
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS + "2"));
      arrays.inUse = false;
      var wanted = new TargetConfigApplier(List.of(only), targets);
      assertThat(wanted.apply()).containsExactly("vol");
      assertThat(targets.registry().localUsage(ARRAY)).isEmpty();

      arrays.inUse = true;
      wanted.mapPendingLuns("vol");
      wanted.mapPendingLuns("vol");
      TargetStatus made = targets.registry().list().getFirst();
      assertThat(made.luns()).hasSize(1);
      assertThat(made.initiators()).hasSize(1);

      targets.operations().change(allow(TargetChangeRequest.ANY));
      arrays.inUse = false;
      assertThat(wanted.apply()).as("what is there needs no array").isEmpty();
      assertThat(targets.registry().list().getFirst()).isEqualTo(made);

      var none = new WantedTarget(DISKS, List.of(), List.of());
      assertThat(new TargetConfigApplier(List.of(none), targets).apply()).isEmpty();
      assertThat(targets.registry().list().getFirst().luns()).isEmpty();
      assertThat(targets.registry().list().getFirst().initiators()).isEmpty();
      assertThat(targets.registry().list()).as("others stay").hasSize(2);
    }
  }

  @Test
  void aRejectedLunDoesNotBlockOtherConfiguredLuns() throws Exception {
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.operations().change(map());
      targets.operations().change(allow(HOST));
      Nexus host = connect(targets, HOST, () -> {});
      targets.operations().change(new TargetChangeRequest.Unmap(DISKS, 0));
      var wanted =
          new WantedTarget(
              DISKS, List.of(map("other").withLun(0), map("web")), List.of(allow(HOST)));
      assertThat(new TargetConfigApplier(List.of(wanted), targets).apply()).isEmpty();
      assertThat(targets.registry().localRecord(DISKS).orElseThrow().luns())
          .singleElement()
          .matches(lun -> lun.array().equals("web"));
      host.close();
    }
  }

  @Test
  void lunNumbersFollowTheConfigurationWhicheverArrayStartsFirst() throws Exception {
    List<TargetChangeRequest.Map> luns =
        List.of(map("mail"), map("web"), map("db").withLun(0), map("vol"), map("logs"));
    var wanted = List.of(new WantedTarget(DISKS, luns, List.of()));
    for (List<String> order :
        List.of(List.of("logs", "mail", "vol", "db", "web"), List.of("vol", "web", "logs"))) {
      Path state = Files.createTempDirectory(directory, "state");
      arrays.offline.addAll(List.of("mail", "web", "db", "vol", "logs"));
      try (var targets = new NodeTargetManager("n1", state, arrays, reports, Env.system())) {
        targets.load();
        var configured = new TargetConfigApplier(wanted, targets);
        assertThat(configured.apply()).hasSize(5);
        for (String array : order) {
          arrays.offline.remove(array);
          configured.mapPendingLuns(array);
        }
        Map<String, Integer> lunNumbers = Map.of("mail", 1, "web", 2, "db", 0, "vol", 3, "logs", 4);
        assertThat(targets.registry().localRecord(DISKS).orElseThrow().luns())
            .hasSize(order.size())
            .allMatch(lun -> lunNumbers.get(lun.array()) == lun.number());
      }
    }
  }

  @Test
  void aConfiguredTargetThatExistsWithAnotherModeIsRefused() throws IOException {
    var proxy =
        new WantedTarget(
            DISKS,
            Optional.of(IscsiTargetMultipathMode.PROXY),
            List.of(map()),
            List.of(allow(HOST)));
    try (NodeTargetManager targets = open()) {
      var wanted = new TargetConfigApplier(List.of(proxy), targets);
      assertThatThrownBy(wanted::apply).hasMessageContaining("belongs to no cluster");
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      assertThatThrownBy(wanted::apply)
          .hasMessageContaining(
              "was created without a mode, but the configuration defines it with mode")
          .hasMessageContaining("proxy");
      assertThat(targets.registry().list().getFirst().luns()).isEmpty();
    }
  }

  private Path secret() throws IOException {
    Path file = Files.writeString(directory.resolve("secret"), "a secret of CHAP");
    return Files.setPosixFilePermissions(file, PosixFilePermissions.fromString("rw-------"));
  }

  @Test
  void aHeadWithoutTheSecretOfAConfiguredInitiatorServesTheOthers() throws IOException {
    Path secret = secret();
    var credentials = new TargetRecord.ChapCredential("host", secret.toString());
    var host =
        new TargetChangeRequest.Allow(DISKS, HOST, Optional.of(credentials), Optional.empty());
    var only =
        new WantedTarget(
            DISKS, List.of(map()), List.of(host, TestInitiators.allow(DISKS, HOST + "2")));
    try (var node = new NodeTargetManager("n1", arrays, reports, Env.system());
        var records = new FileTargetStore(directory.resolve("targets"))) {
      node.startFailoverTargets(Optional.empty(), records, () -> true);
      var wanted = new TargetConfigApplier(List.of(only), node);
      assertThat(wanted.apply()).isEmpty();

      Files.delete(secret);
      assertThat(wanted.apply()).isEmpty();
      assertThat(node.logins().isTemporarilyUnavailable(DISKS, HOST + "2"))
          .as("it comes soon")
          .isTrue();
      assertThat(node.logins().isTemporarilyUnavailable(DISKS, HOST + "3")).isFalse();
      node.advertiseAt(List.of(new Endpoint.Tcp("10.0.0.7", 3260)));
      assertThat(node.logins().offersFor(HOST)).isEmpty();
      assertThat(node.logins().offersFor(HOST + "2")).hasSize(1);
      assertThat(node.logins().isTemporarilyUnavailable(DISKS, HOST + "2")).isFalse();
      node.stopFailoverTargets();
    }
  }

  @Test
  void aPendingLunIsSavedAndAnUnmappedOneDoesNotReturn() throws IOException {
    try (NodeTargetManager targets = open()) {
      var wanted =
          new TargetConfigApplier(
              List.of(new WantedTarget(DISKS, List.of(map()), List.of())), targets);
      arrays.inUse = false;
      assertThat(wanted.applyOnce()).containsExactly("vol");
      assertThat(wanted.current().getFirst().luns()).containsExactly(map());

      arrays.inUse = true;
      wanted.mapPendingLuns("vol");
      targets.operations().change(new TargetChangeRequest.Unmap(DISKS, 0));
      wanted.mapPendingLuns("vol");
      assertThat(wanted.applyOnce()).as("after the node has rejoined its cluster").isEmpty();
      assertThat(wanted.current().getFirst().luns()).isEmpty();
    }
  }
}
