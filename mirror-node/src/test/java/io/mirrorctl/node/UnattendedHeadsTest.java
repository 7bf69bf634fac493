package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TargetStatus;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests the steps that heads take without an operator. */
@Tag("slow")
class UnattendedHeadsTest {
  @TempDir private Path directory;

  @Test
  void aHeadWithoutItsArrayHandsOverToOneThatRunsIt() throws Exception {
    try (var hosts = new IscsiHosts(directory, false)) {
      IscsiHosts.Host a = hosts.start("a", IscsiHosts.PORTAL);
      IscsiHosts.Host b = hosts.start("b", IscsiHosts.PORTAL);
      String _ = a.change(new TargetChangeRequest.Create(IscsiHosts.TARGET));
      String _ = a.change(IscsiHosts.map());

      var _ = a.node.execute(new NodeRequest.Stop("vol"));

      await().atMost(TestTimeout.AFTER).until(() -> b.node.readyLine().contains("iscsi-head=b"));
      assertThat(b.node.execute(new NodeRequest.Targets()).getFirst().luns())
          .extracting(TargetStatus.Lun::state)
          .containsExactly("ready");
    }
  }

  @Test
  void aJoiningNodeAdoptsCoherence() throws Exception {
    try (var hosts = new IscsiHosts(directory, true)) {
      var _ = hosts.start("a", IscsiHosts.PORTAL);
      IscsiHosts.Host b = hosts.start("b", IscsiHosts.PORTAL);
      var _ = b.node.execute(new NodeRequest.Stop("vol"));
      List<String> disks = List.of(directory + "/a", directory + "/b");

      var _ = b.node.execute(NodeRequest.Assemble.of("vol", disks));

      assertThat(b.node.execute(new NodeRequest.Config()).get("arrays"))
          .asString()
          .contains("coherent=true");
    }
  }

  @Test
  void ejectingAStoppedNodeAlsoForgetsItAsAHead() throws Exception {
    try (var hosts = new IscsiHosts(directory, true)) {
      IscsiHosts.Host a = hosts.start("a", IscsiHosts.PORTAL);
      String _ =
          a.change(
              new TargetChangeRequest.Create(
                  IscsiHosts.TARGET, Optional.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE)));
      IscsiHosts.Host b = hosts.start("b", IscsiHosts.PORTAL);
      await()
          .atMost(TestTimeout.AFTER)
          .until(() -> a.node.execute(new NodeRequest.Heads()).heads().size() == 2);
      b.node.close();
      await()
          .atMost(TestTimeout.AFTER)
          .until(() -> !a.node.execute(new NodeRequest.AwayNodes()).isEmpty());

      assertThat(a.node.execute(new NodeRequest.Eject("b", false)).text())
          .contains("b was removed from the list of iSCSI heads");

      await()
          .atMost(TestTimeout.AFTER)
          .until(() -> a.node.execute(new NodeRequest.Heads()).heads().size() == 1);
      assertThat(a.node.execute(new NodeRequest.ForgetHead("b")).text())
          .contains("is not in the list of iSCSI heads");
    }
  }
}
