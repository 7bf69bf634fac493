package io.mirrorctl.it;

import static io.mirrorctl.it.ClusterNodes.ask;
import static io.mirrorctl.it.ClusterNodes.eventually;
import static io.mirrorctl.it.ClusterNodes.members;
import static io.mirrorctl.it.ClusterNodes.slots;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests node processes that share an array when one of them has no fence command. */
@Tag("slow")
class FencingIT {
  @TempDir Path directory;

  private static String waiting(NodeProcess node, String dead)
      throws IOException, InterruptedException {
    return members(node).stream()
        .filter(member -> member.name().equals(dead))
        .map(ClusterMembers.Member::waiting)
        .flatMap(Optional::stream)
        .findFirst()
        .orElse("");
  }

  private static String outcome(NodeProcess node, NodeRequest<NodeRequest.Outcome> request)
      throws IOException, InterruptedException {
    return ask(node, request).text();
  }

  @Test
  void aNodeWithoutAFenceCommandTakesOverOnlyAfterAnotherNodeOrAnOperatorConfirmsTheFence()
      throws IOException, InterruptedException {
    List<Path> disks =
        MemberFiles.createShared(32 << 20, directory.resolve("a"), directory.resolve("b"));
    Path tries = directory.resolve("tries");
    Path off = directory.resolve("off");
    String fence = "exec:echo $MIRRORCTL_NODE >> '%s'; test -e '%s'".formatted(tries, off);
    String array = MemberFiles.assemble("m", disks);
    try (var nodes = new ClusterNodes(directory, Duration.ofSeconds(8))) {
      NodeProcess first = nodes.start("n1", "--assemble", array);
      NodeProcess second = nodes.start("n2", "--assemble", array, "--fence", fence);
      NodeProcess third = nodes.start("n3", "--assemble", array, "--fence", fence);

      nodes.kill(second);
      eventually("n3 asks again and again", () -> Files.readAllLines(tries).size() > 2);
      assertThat(Files.readAllLines(tries)).containsOnly("n2");
      assertThat(waiting(first, "n2"))
          .contains("fence agent of another node", "mirrorctl eject n2 --fenced");
      assertThat(slots(first)).contains("n2 active");
      Files.createFile(off);
      eventually("takeover", () -> slots(first).equals(List.of("n1 active", "n3 active")));

      nodes.kill(third);
      eventually(
          "no node can perform the fencing",
          () -> waiting(first, "n3").contains("no node that is up has"));
      assertThat(slots(first)).contains("n3 active");
      assertThat(outcome(first, new NodeRequest.Eject("n3", true))).contains("counts as fenced");
      eventually("takeover", () -> slots(first).equals(List.of("n1 active")));

      assertThat(outcome(first, new NodeRequest.RequireFencing(false)))
          .startsWith("fencing is not required from now on");
    }
  }
}
