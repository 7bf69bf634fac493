package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.nbd.TestTls;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Attaches an array with the files of an outside client, from an address that no host has. */
@Tag("slow")
class OutsideAttachIT {
  @TempDir Path directory;

  private Tool mirrorctl(Object... arguments) {
    List<Object> command = new ArrayList<>(Jvm.mirrorctl());
    command.addAll(List.of(arguments));
    return Tool.of(command).environment("MIRRORCTL_RUNTIME_DIRECTORY", directory.resolve("run"));
  }

  private Tool attach(NodeProcess node, Path files) {
    return mirrorctl(
        "attach",
        "m",
        "--via=fuse",
        "--nbd=nbds://" + node.ready().nbd().getFirst(),
        "--disk-tls-dir",
        files);
  }

  @Test
  void onlyAValidClientWithWriteAccessAttaches() throws IOException {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("losetup");
    List<Path> disks =
        TestArrayCreator.create(directory, 32 << 20, 2, BitmapKind.INTERNAL, 256 << 10);
    Path socket = directory.resolve("n1.sock");
    List<String> options = new ArrayList<>(TestTls.serverOptions());
    Collections.addAll(
        options,
        "--name=n1",
        "--socket=" + socket,
        "--nbd=127.0.0.1:0",
        "--allow=127.0.0.2",
        "--assemble=" + MemberFiles.assemble("m", disks));
    try (NodeProcess node =
        NodeProcess.startIn(directory, directory.resolve("n1.log"), options.toArray())) {
      Path writer = directory.resolve("writer");
      Path reader = directory.resolve("reader");
      mirrorctl("client", "add", "writer", "--volume=m", "--directory", writer, "--socket", socket)
          .run();
      mirrorctl(
              "client",
              "add",
              "reader",
              "--volume=m",
              "--directory",
              reader,
              "--socket",
              socket,
              "--read-only")
          .run();
      try {
        assertThat(attach(node, TestTls.directory()).runUnchecked().err())
            .containsPattern("closed|reset|[Bb]roken pipe");
        assertThat(attach(node, reader).runUnchecked().err()).contains("allows only reading");

        attach(node, writer).run();
        Tool.of(
                "dd",
                "if=/dev/urandom",
                "of=" + directory.resolve("run/attach/m/device"),
                "bs=1M",
                "count=1",
                "oflag=direct",
                "conv=fsync")
            .run();

        mirrorctl("client", "revoke", "writer", "--socket", socket).run();
        Awaitility.await()
            .atMost(TestTimeout.AFTER)
            .pollInterval(Duration.ofSeconds(1))
            .untilAsserted(() ->
                assertThat(mirrorctl("attach", "--list").run().out()).contains("certificate"));
      } finally {
        var _ = mirrorctl("detach", "m", "--force").runUnchecked();
      }
    }
  }
}
