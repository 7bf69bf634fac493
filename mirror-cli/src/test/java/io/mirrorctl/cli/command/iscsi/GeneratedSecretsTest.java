package io.mirrorctl.cli.command.iscsi;

import static io.mirrorctl.iscsi.PlainInitiator.NAME;
import static io.mirrorctl.iscsi.PlainInitiator.TARGET;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.Insecure;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.TargetConfig;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import io.mirrorctl.node.targets.InitiatorsWithoutSecret;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.WantedTarget;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Logs in to a node with and without the CHAP secrets that it generates. */
@Tag("slow")
class GeneratedSecretsTest {
  private static final int AUTHENTICATION_FAILED = 0x0201;
  private static final int FORBIDDEN = 0x0202;

  private static final WantedTarget CONFIGURED =
      new WantedTarget(TARGET, List.of(), List.of(new TargetChangeRequest.Allow(TARGET, NAME)));

  @TempDir Path directory;

  @Test
  void onlyTheGeneratedSecretAdmitsAnInitiator() throws Exception {
    String secret;
    try (NodeDaemon node = start(Set.of())) {
      List<String> events = new CopyOnWriteArrayList<>();
      var _ = node.listen(event -> events.add(event.toString()));
      run("target", "create", TARGET);
      String printed = run("target", "allow", TARGET, NAME);
      secret = secret();

      assertThat(secret).matches("[A-Za-z][A-Za-z0-9]{15}");
      assertThat(printed.lines()).contains("  node.session.auth.password = " + secret);
      assertThat(PlainInitiator.loginStatusWithoutChap(portal(node)))
          .isEqualTo(AUTHENTICATION_FAILED);
      assertThat(PlainInitiator.loginStatus(portal(node), 1, "NotTheSecret0000"))
          .isEqualTo(AUTHENTICATION_FAILED);
      assertThat(PlainInitiator.loginStatus(portal(node), 1, secret)).isZero();
      assertThat(run("target", "allow", TARGET, NAME)).isEqualTo(printed);
      assertThat(run("target", "list", "--json") + run("config") + run("status", "--json") + events)
          .contains(NAME)
          .doesNotContain(secret);
    }
    try (NodeDaemon node = start(Set.of())) {
      assertThat(PlainInitiator.loginStatus(portal(node), 1, secret)).isZero();
      run("target", "deny", TARGET, NAME);
      run("target", "allow", TARGET, NAME);
      assertThat(secret()).isNotEqualTo(secret);
    }
  }

  @Test
  void aConfiguredInitiatorNeedsASecretWhichSurvivesRestarts() throws Exception {
    String secret;
    try (NodeDaemon node = start(Set.of(), CONFIGURED)) {
      assertThat(PlainInitiator.loginStatusWithoutChap(portal(node))).isEqualTo(FORBIDDEN);
      assertThat(run("target", "list")).contains("cannot log in");
      run("target", "allow", TARGET, NAME);
      secret = secret();
    }
    try (NodeDaemon node = start(Set.of(), CONFIGURED)) {
      assertThat(PlainInitiator.loginStatus(portal(node), 1, secret)).isZero();
    }
  }

  @Test
  void anEntryWithoutASecretWorksOnlyUnderTheOptOut() throws Exception {
    try (NodeDaemon node = start(Set.of(Insecure.ISCSI))) {
      run("target", "create", TARGET);
      run("target", "allow", TARGET, NAME);
      assertThat(PlainInitiator.loginStatusWithoutChap(portal(node))).isZero();
      assertThat(objection(node)).get().asString().contains("target allow " + TARGET + " " + NAME);
    }
    try (NodeDaemon node = start(Set.of(Insecure.NBD))) {
      assertThat(PlainInitiator.loginStatusWithoutChap(portal(node))).isEqualTo(FORBIDDEN);
    }
    try (NodeDaemon node = start(Set.of(Insecure.ISCSI))) {
      String secret = run("target", "secret", TARGET, NAME, "--new").strip();
      assertThat(PlainInitiator.loginStatusWithoutChap(portal(node)))
          .isEqualTo(AUTHENTICATION_FAILED);
      assertThat(PlainInitiator.loginStatus(portal(node), 1, secret)).isZero();
      assertThat(objection(node)).isEmpty();
    }
  }

  private static Optional<String> objection(NodeDaemon node) throws IOException {
    return InitiatorsWithoutSecret.objection(node.execute(new NodeRequest.Targets()));
  }

  private NodeDaemon start(Set<Insecure> insecure, WantedTarget... wanted) throws Exception {
    var targets =
        new TargetConfig(
            List.of(new Endpoint.Tcp("127.0.0.1", 0)),
            Optional.of(directory.resolve("targets")),
            List.of(wanted));
    return NodeDaemon.start(
        NodeConfig.of("n1")
            .withSocket(directory.resolve("n1.sock"))
            .withTargets(targets)
            .withInsecure(insecure.toArray(Insecure[]::new)),
        Env.system());
  }

  private static Endpoint portal(NodeDaemon node) {
    return node.iscsiAddresses().getFirst();
  }

  private String secret() {
    return run("target", "secret", TARGET, NAME).strip();
  }

  private String run(Object... arguments) {
    Cli.Run run = Cli.at(directory.resolve("n1.sock"), arguments);
    assertThat(run.code()).as(run.err()).isZero();
    return run.out();
  }
}
