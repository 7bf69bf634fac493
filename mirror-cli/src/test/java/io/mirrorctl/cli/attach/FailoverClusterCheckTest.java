package io.mirrorctl.cli.attach;

import static java.nio.charset.StandardCharsets.US_ASCII;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.ReportFormat;
import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.node.MirrorNode;
import io.mirrorctl.node.TestCluster;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.Writer;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Checks real nodes that the user has listed with {@code --nbd}. */
class FailoverClusterCheckTest {
  @TempDir Path directory;

  @Tag("slow")
  @Test
  void aNodeOfAClusterReportsTheUuid() throws Exception {
    try (TestCluster cluster = TestCluster.start(directory, "a")) {
      cluster.create("vol", 8 << 20);
      FailoverClusterCheck check = checkOf(cluster.node("a"));

      assertThat(check.run()).isEqualTo(MdUuid.parse(cluster.node("a").detail("vol").uuid()));
    }
  }

  @Test
  void aNodeWithoutTheFailoverOptionIsRefused() throws Exception {
    try (MirrorNode node = MirrorNode.local("a")) {
      var _ = createArray(node);

      assertRefused(checkOf(node), ExitCode.FAILED);
    }
  }

  @Test
  void onlyXfsIsMountedWithoutItsUuidCheck() throws Exception {
    try (MirrorNode node = MirrorNode.local("a")) {
      BlockDevice array = createArray(node);
      FailoverClusterCheck check = checkOf(node);
      assertThat(check.mountOptions("noatime")).isEqualTo("noatime");

      array.write(0, ByteBuffer.allocate(4096).put(0, "XFSB".getBytes(US_ASCII)));

      assertThat(check.mountOptions("")).isEqualTo("nouuid");
      assertThat(check.mountOptions("noatime")).isEqualTo("noatime,nouuid");
      assertThat(check.mountOptions("nouuid,noatime")).isEqualTo("nouuid,noatime");
    }
  }

  private BlockDevice createArray(MirrorNode node) throws IOException {
    Path first = Files.write(directory.resolve("a.img"), new byte[8 << 20]);
    Path second = Files.write(directory.resolve("b.img"), new byte[8 << 20]);
    return node.create(NewArray.of("vol", first.toString(), second.toString()).withAssumeClean());
  }

  private FailoverClusterCheck checkOf(MirrorNode node) throws IOException {
    var uri =
        new NbdUri(
            false, node.serveNbd("unix:" + directory.resolve("nbd")), "vol", Optional.empty());
    var nowhere = new PrintWriter(Writer.nullWriter());
    return new FailoverClusterCheck(
        "vol",
        new AttachNodeList(List.of(uri), NbdClientTls.DEFAULT),
        Optional.empty(),
        new Console(nowhere, nowhere, ReportFormat.TEXT, false, false),
        Env.system());
  }

  private static void assertRefused(FailoverClusterCheck check, ExitCode code) {
    assertThatThrownBy(check::run)
        .isInstanceOfSatisfying(CommandException.class, e -> assertThat(e.code()).isEqualTo(code));
  }
}
