package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests two arrays that have the same name on different nodes of a cluster. */
@Tag("slow")
class ArrayNameConflictDetectorTest {
  @TempDir private Path directory;

  private String[] disks(String name) throws IOException {
    List<Path> files = List.of(directory.resolve(name + "0"), directory.resolve(name + "1"));
    new NewFiles(files, 8 << 20, 64 << 10)
        .make("any:vol", BitmapKind.CLUSTERED, "test", 4, Env.system());
    return files.stream().map(Path::toString).toArray(String[]::new);
  }

  private static void awaitNotice(MirrorNode node, String other) {
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() ->
            assertThat(node.detail("vol").notices())
                .anyMatch(notice -> notice.contains("another array has this name on " + other)));
  }

  private static void awaitNone(MirrorNode node) {
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() ->
            assertThat(node.detail("vol").notices())
                .noneMatch(notice -> notice.contains("another array")));
  }

  @Test
  void bothNodesReportTheConflictUntilOneHasStoppedItsArray() throws Exception {
    try (TestCluster cluster = TestCluster.start(directory.resolve("cluster"), "a", "b", "c")) {
      MirrorNode a = cluster.node("a");
      MirrorNode b = cluster.node("b");
      String[] one = disks("one");
      a.assemble("vol", one);
      b.assemble("vol", disks("two"));
      awaitNotice(a, "b:");
      awaitNotice(b, "a:");

      b.stop("vol");
      awaitNone(a);
      b.assemble("vol", one);
      cluster.node("c").assemble("vol", disks("three"));
      awaitNotice(a, "c:");
      awaitNotice(b, "c:");

      cluster.kill("c");
      awaitNone(a);
      awaitNone(b);
    }
  }
}
