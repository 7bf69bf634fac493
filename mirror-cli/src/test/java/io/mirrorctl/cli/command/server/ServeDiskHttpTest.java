package io.mirrorctl.cli.command.server;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.Http;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.HttpAddress;
import io.mirrorctl.node.daemon.process.DiskServer;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class ServeDiskHttpTest {
  @TempDir Path directory;

  @Test
  void aServedDiskCountsItsRequestsUnderTheNamesOfTheDocumentation() throws Exception {
    Path disk = directory.resolve("a.img");
    try (var file = new RandomAccessFile(disk.toFile(), "rw")) {
      file.setLength(1 << 20);
    }
    Path socket = directory.resolve("nbd.sock");
    var config =
        new DiskServer.Config(
            disk,
            "a",
            directory.resolve("a.fences"),
            false,
            false,
            NbdServerConfig.on(new Endpoint.Unix(socket)),
            Optional.of(HttpAddress.parse(":0")));
    try (DiskServer server = DiskServer.start(config, Env.system())) {
      HttpAddress address = server.httpAddress().orElseThrow();
      assertThat(server.readyLine()).endsWith(" http=" + address);
      assertThat(Http.get(address, "/ready").statusCode()).isEqualTo(200);
      String metrics;
      try (NbdDevice client =
          NbdDevice.connect(
              NbdUri.parse("nbd+unix:///a?socket=" + socket),
              NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO),
              Env.system())) {
        client.write(0, ByteBuffer.allocate(4096), WriteOption.NONE);
        client.read(0, ByteBuffer.allocate(512));

        metrics = Http.get(address, "/metrics").body();
      }

      String label = "{disk=\"%s\"}".formatted(disk);
      assertThat(Http.value(metrics, "mirrorctl_served_disk_connections" + label)).isOne();
      assertThat(Http.value(metrics, "mirrorctl_served_disk_written_bytes_total" + label))
          .isEqualTo(4096);
      assertThat(Http.value(metrics, "mirrorctl_served_disk_read_bytes_total" + label))
          .isEqualTo(512);
      assertThat(Http.names(metrics))
          .containsAll(Http.documented("mirrorctl_served_"))
          .hasSize(Http.documented("mirrorctl_served_").size() + 3)
          .contains("mirrorctl_ready", "mirrorctl_health_status", "mirrorctl_build_info");
    }
  }

  @Test
  void anEmptyAddressDisablesHttp() {
    // This is how the variable of a container image is switched off.
    String nbd = "--nbd=unix:" + directory.resolve("socket");
    var run = Cli.run("serve-disk", directory.resolve("gone"), nbd, "--http=");

    assertThat(run.err()).contains("gone").doesNotContain("HTTP");
    assertThat(run.code()).isEqualTo(1);
  }
}
