package io.mirrorctl.node;

import static io.mirrorctl.node.IscsiHosts.TARGET;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.node.IscsiHosts.Host;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.TargetConfig;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TargetStatus;
import io.mirrorctl.node.targets.TestInitiators;
import io.mirrorctl.node.targets.WantedTarget;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests heads whose configuration files disagree. */
@Tag("slow")
class FailoverConfigTest {
  private static final String HOST = "iqn.2026-01.com.example:host";

  @TempDir private Path directory;

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void anOutdatedFileChangesNothingUntilItIsEdited(boolean multiHead) throws Exception {
    TargetConfig outdated = config(multiHead, TargetChangeRequest.ANY);
    try (var hosts = new IscsiHosts(directory, true)) {
      Host a = hosts.start("a", config(multiHead, HOST, IscsiHosts.map()));
      Host b = hosts.start("b", outdated);
      assertThat(b.node.execute(new NodeRequest.Config()).get("targets"))
          .isNotNull()
          .isEqualTo(a.node.execute(new NodeRequest.Config()).get("targets"));

      a.node.close();
      await().atMost(TestTimeout.AFTER).until(() -> b.node.readyLine().contains("iscsi-head=b"));
      assertServesOnly(b, HOST);

      b.node.close();
      Host restarted = hosts.start("b", outdated);
      assertServesOnly(restarted, HOST);

      restarted.node.close();
      Host edited = hosts.start("b", config(multiHead, HOST + "2", IscsiHosts.map()));
      await().atMost(TestTimeout.AFTER).untilAsserted(() -> assertServesOnly(edited, HOST + "2"));
    }
  }

  private static void assertServesOnly(Host head, String initiator) throws IOException {
    TargetStatus target = head.node.execute(new NodeRequest.Targets()).getFirst();
    assertThat(target.luns()).extracting(TargetStatus.Lun::array).containsExactly("vol");
    assertThat(target.initiators())
        .extracting(TargetStatus.Allowed::name)
        .containsExactly(initiator);
  }

  private static TargetConfig config(
      boolean multiHead, String initiator, TargetChangeRequest.Map... luns) {
    var target =
        new WantedTarget(
            TARGET,
            multiHead ? Optional.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE) : Optional.empty(),
            List.of(luns),
            List.of(TestInitiators.allow(TARGET, initiator)));
    return new TargetConfig(IscsiHosts.PORTAL.portals(), Optional.empty(), List.of(target));
  }
}
