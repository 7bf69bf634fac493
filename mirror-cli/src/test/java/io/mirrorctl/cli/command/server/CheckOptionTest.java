package io.mirrorctl.cli.command.server;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.Mirrorctl;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.Writer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Tests the option with which {@code upgrade} checks the settings of a server. */
class CheckOptionTest {
  @TempDir Path directory;

  private static int check(String command) {
    String[] arguments = (command + " --check").split(" ", -1);
    var discarded = new PrintWriter(Writer.nullWriter());
    return Mirrorctl.commandLineFor(arguments)
        .setOut(discarded)
        .setErr(discarded)
        .execute(arguments);
  }

  @Test
  void aDiskServerIsCheckedWithoutCreatingAnything() throws IOException {
    Path disk = directory.resolve("disk");
    String command = "serve-disk %s --nbd unix:%s".formatted(disk, directory.resolve("socket"));
    assertThat(check(command)).isEqualTo(1);
    Files.createFile(disk);

    assertThat(check(command)).isZero();
    assertThat(check(command + " --tls require")).isEqualTo(2);
    assertThat(check(command + " --rebuild-wait soon")).isEqualTo(2);
    assertThat(check("serve-disk " + disk)).isEqualTo(2);
    assertThat(directory.toFile().list()).containsExactly("disk");
  }

  @ParameterizedTest
  @CsvSource({
    "--nbd 127.0.0.1:0, false",
    "--nbd unix:/run/s --nbd [::1]:0, false",
    "--nbd 127.0.0.1:0 --allow 127.0.0.1, false",
    "--nbd 127.0.0.1:0 --tls-cert c --tls-key k, false",
    "--nbd 127.0.0.1:0 --tls-cert c --tls-key k --tls allow, false",
    "'--nbd 127.0.0.1:0 --insecure iscsi,zookeeper', false",
    "--nbd unix:/run/s, true",
    "--nbd 127.0.0.1:0 --tls-cert c --tls-key k --tls-ca a, true",
    "--nbd 127.0.0.1:0 --tls-cert c --tls-key k --tls-ca a --tls-client-certs, true",
    "--nbd 127.0.0.1:0 --tls-cert c --tls-key k --tls allow --insecure nbd, true",
    "'--nbd 127.0.0.1:0 --insecure iscsi,nbd', true"
  })
  void aPortNeedsClientCertificatesOrTheOptOut(String options, boolean usable) throws IOException {
    for (String server :
        List.of(
            "node --name n1",
            "serve-disk " + Files.createFile(directory.resolve("disk")),
            "serve-disk %s --pool-uuid %s".formatted(directory, new UUID(1, 2)))) {
      Cli.Run run = Cli.run((Object[]) "%s %s --check".formatted(server, options).split(" ", -1));

      assertThat(run.code()).as(run.err()).isEqualTo(usable ? 0 : 2);
      assertThat(run.err().contains("--insecure nbd")).isEqualTo(!usable);
    }
  }

  @Test
  void aPoolServerMayStartWithoutItsPool() {
    String command =
        "serve-disk %s --nbd unix:/run/pool.nbd --pool-uuid %s"
            .formatted(directory, new UUID(1, 2));

    assertThat(check(command)).isZero();
    assertThat(check(command + " --force")).isEqualTo(2);
  }

  @Test
  void aZooKeeperServerIsCheckedWithoutStartingIt() throws IOException {
    Files.writeString(directory.resolve("myid"), "1\n");
    String settings = "dataDir=%s\ninitLimit=5\nsyncLimit=5\nclientPort=1\n".formatted(directory);
    Path file = Files.writeString(directory.resolve("zoo.cfg"), settings);
    String command = "zookeeper %s --insecure zookeeper".formatted(file);
    assertThat(check(command)).isEqualTo(2);

    Files.writeString(
        file,
        settings + "server.1=127.0.0.1:2:3\nserver.2=127.0.0.1:4:5\nserver.3=127.0.0.1:6:7\n");
    assertThat(check("zookeeper " + file)).as("with ports that need no certificate").isEqualTo(2);
    assertThat(check(command)).isZero();
    assertThat(directory.toFile().list()).containsExactlyInAnyOrder("myid", "zoo.cfg");
  }
}
