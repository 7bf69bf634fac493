package io.mirrorctl.node.targets;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.iscsi.IscsiTargetLookup;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;

/** Tests what initiators discover, and what is reported about them. */
class TargetLoginHandlerTest extends SingleNodeFixture {

  @Test
  void anInitiatorDiscoversOnlyTargetsThatAllowIt() throws IOException {
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.operations().change(new TargetChangeRequest.Create(DISKS + "2"));
      assertThat(targets.logins().offersFor(HOST)).isEmpty();

      targets.operations().change(allow(HOST));
      assertThat(targets.logins().offersFor(HOST))
          .containsExactly(
              new IscsiTargetLookup.Offer(
                  DISKS,
                  1,
                  List.of(new IscsiTargetLookup.PortalAddress("10.0.0.7:3260", 1)),
                  Optional.of(
                      new IscsiTargetLookup.Chap(
                          new IscsiTargetLookup.Credentials(
                              "mirrorctl",
                              targets.operations().secret(DISKS, HOST, false).secret()),
                          Optional.empty()))));
      assertThat(targets.logins().offersFor(HOST + "2")).isEmpty();
      assertThat(targets.logins().offersFor("nonsense")).isEmpty();

      targets.operations().change(allow(TargetChangeRequest.ANY));
      assertThat(targets.logins().offersFor(HOST + "2")).hasSize(1);
    }
  }

  @Test
  void aWildcardPortalIsAdvertisedAtTheAddressTheInitiatorUsed() throws IOException {
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.operations().change(allow(HOST));
      targets.advertiseAt(
          List.of(
              new Endpoint.Tcp("0.0.0.0", 3260),
              new Endpoint.Tcp("::", 3261),
              new Endpoint.Tcp("fd00::7", 3262)));

      assertThat(targets.logins().offersFor(HOST).getFirst().portals())
          .extracting(IscsiTargetLookup.PortalAddress::address)
          .containsExactly(":3260", ":3261", "[fd00::7]:3262");
    }
  }

  @Test
  void aSecretIsReadAtEachLoginAndWithoutItLoginsAreRefused() throws IOException {
    Path file = directory.resolve("secret");
    Files.writeString(file, "the first secret\n");
    Files.setPosixFilePermissions(file, PosixFilePermissions.fromString("rw-------"));
    var credentials = Optional.of(new TargetRecord.ChapCredential("u", file.toString()));
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets
          .operations()
          .change(new TargetChangeRequest.Allow(DISKS, HOST, credentials, Optional.empty()));
      assertThat(secret(targets)).isEqualTo("the first secret");
      Files.writeString(file, "the second secret");
      assertThat(secret(targets)).isEqualTo("the second secret");

      Files.delete(file);
      assertThat(targets.logins().offersFor(HOST)).isEmpty();
      assertThat(targets.logins().offersFor(HOST)).isEmpty();
      assertThat(reports.all).singleElement().asString().contains(HOST, file.toString());
    }
    try (var files = Files.walk(directory.resolve("targets"))) {
      for (Path kept : files.filter(Files::isRegularFile).toList()) {
        assertThat(Files.readString(kept)).doesNotContain("second secret");
      }
    }
  }

  private static String secret(NodeTargetManager targets) {
    return targets.logins().offersFor(HOST).getFirst().chap().orElseThrow().initiator().secret();
  }

  @Test
  void aRefusedLoginIsReportedWithTheCommandThatAllowsIt() throws IOException {
    try (NodeTargetManager targets = open()) {
      targets.operations().change(new TargetChangeRequest.Create(DISKS));
      targets.logins().onLoginRefused(HOST, "10.0.0.9:1234", "no target is offered to it");
      assertThat(reports.all)
          .singleElement()
          .asString()
          .endsWith("; to allow it, run: mirrorctl target allow %s %s".formatted(DISKS, HOST));
    }
  }

  @Test
  void aRepeatedRefusalIsReportedOnce() throws IOException {
    try (NodeTargetManager targets = open()) {
      for (int i = 0; i < 1000; i++) {
        targets.logins().onLoginRefused(HOST, "10.0.0.9:1234", "the secret is wrong");
      }
      assertThat(reports.all).hasSize(1);
      for (int i = 0; i < 1000; i++) {
        targets.logins().onLoginRefused(HOST + i, "10.0.0.9:1234", "it is not allowed");
      }
      assertThat(reports.all).hasSizeLessThan(50);
    }
  }

  @Test
  void aFloodOfLostSessionsHidesNoRefusalAndIsCountedWhenTheNodeStops() throws IOException {
    try (NodeTargetManager targets = open()) {
      for (int i = 0; i < 100; i++) {
        targets
            .logins()
            .onSessionLost(DISKS, new InitiatorPort(HOST + i, 1), "the connection was reset");
      }
      targets.logins().onLoginRefused(HOST + 0, "10.0.0.9:1234", "the secret is wrong");
      assertThat(reports.all).hasSize(33).last().asString().endsWith("the secret is wrong");
    }
    assertThat(reports.all).hasSize(34).last().asString().startsWith("lost 68 more sessions");
  }

  @Test
  void withoutALeaseZooKeeperIsReportedAsTheReasonEvenAfterTheTargetsStop() throws IOException {
    var lease = new AtomicBoolean(true);
    try (var node = new NodeTargetManager("n1", arrays, reports, Env.system());
        var records = new FileTargetStore(directory.resolve("targets"))) {
      node.startFailoverTargets(Optional.empty(), records, lease::get);
      node.operations().change(new TargetChangeRequest.Create(DISKS));
      assertThat(node.logins().outage()).isEmpty();

      lease.set(false);
      node.logins().onLoginRefused(HOST, "10.0.0.9:1234", "no target is offered to it");
      node.stopFailoverTargets();
      node.logins().onLoginRefused(HOST + 2, "10.0.0.9:1234", "it is not served now");
      node.logins().onSessionLost(DISKS, new InitiatorPort(HOST, 1), "closed by the server");

      String reason = node.logins().outage().orElseThrow();
      assertThat(reason).startsWith("ZooKeeper");
      assertThat(reports.all).hasSize(3).allMatch(line -> line.endsWith(": " + reason));
      lease.set(true);
      assertThat(node.logins().outage()).isEmpty();
    }
  }
}
