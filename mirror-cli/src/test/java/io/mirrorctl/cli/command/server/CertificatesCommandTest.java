package io.mirrorctl.cli.command.server;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.MirrorNode;
import io.mirrorctl.node.daemon.NodeConfig;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.time.Duration;
import java.util.Optional;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class CertificatesCommandTest {
  @TempDir Path directory;

  private static void connect(Endpoint server, Path authority, Path identity) throws IOException {
    NbdClientTls tls = NbdClientTls.trusting(authority).presenting(identity, identity);
    NbdDevice.connect(
            new NbdUri(true, server, "vol", Optional.empty()),
            NbdClientConfig.DEFAULT.withTls(tls).withRetryLimit(Duration.ZERO),
            Env.system())
        .close();
  }

  @Tag("slow")
  @Test
  void aHostThatIsAddedLaterIsServedAndOneOfAnotherDirectoryIsNot() throws IOException {
    Path own = directory.resolve("own");
    Path other = directory.resolve("other");
    assertThat(Cli.run("certificates", own, "n1,127.0.0.1,::1").code()).isZero();
    String first = Files.readString(own.resolve("n1.pem"));
    assertThat(Cli.run("certificates", own, "n1,::1", "n2").out().lines())
        .containsExactly("created " + own.resolve("n2.pem"));
    assertThat(Cli.run("certificates", other, "n2").code()).isZero();

    Path authority = own.resolve("ca.pem");
    var config = NodeConfig.of("n1").withTls(NbdTls.mutual(own.resolve("n1.pem"), authority));
    try (MirrorNode node = MirrorNode.start(config)) {
      Path a = Files.write(directory.resolve("a"), new byte[8 << 20]);
      Path b = Files.write(directory.resolve("b"), new byte[8 << 20]);
      var _ = node.create(NewArray.of("vol", a.toString(), b.toString()).withAssumeClean());
      Endpoint address = node.serveNbd("127.0.0.1:0");

      connect(address, authority, own.resolve("n2.pem"));
      assertThatIOException()
          .isThrownBy(() -> connect(address, authority, other.resolve("n2.pem")));
    }

    Cli.Run anotherName = Cli.run("certificates", own, "n1,10.0.0.1");
    assertThat(anotherName.code()).isOne();
    assertThat(anotherName.err()).contains("n1.pem", "10.0.0.1");
    assertThat(own.resolve("n1.pem")).hasContent(first);
    Files.copy(other.resolve("n2.pem"), own.resolve("n2.pem"), StandardCopyOption.REPLACE_EXISTING);
    assertThat(Cli.run("certificates", own, "n2").code()).isOne();

    assertThat(mode(own)).isEqualTo("rwx------");
    assertThat(own.toFile().list())
        .containsExactlyInAnyOrder("ca.pem", "ca.secret", "n1.pem", "n2.pem")
        .allSatisfy(name -> assertThat(mode(own.resolve(name))).isEqualTo("rw-------"));
  }

  private static String mode(Path file) throws IOException {
    return PosixFilePermissions.toString(Files.getPosixFilePermissions(file));
  }

  @ParameterizedTest
  @ValueSource(strings = {"ca.pem", "ca.secret"})
  void theFilesOfAnotherAuthorityAreLeftAlone(String name) throws IOException {
    Path file = Files.writeString(directory.resolve(name), "not ours");

    Cli.Run run = Cli.run("certificates", directory, "n1");

    assertThat(run.code()).isOne();
    assertThat(run.err()).contains(file.toString());
    assertThat(file).hasContent("not ours");
    assertThat(directory.toFile().list()).containsExactly(name);
  }

  @ParameterizedTest
  @ValueSource(strings = {"", "ca", "../n1", "n1,", "n1,O=x", "a b", "10.0.0.256", "fe80::1%lo"})
  void anInvalidNameIsRefusedBeforeAnythingIsCreated(String name) {
    assertThat(Cli.run("certificates", directory.resolve("new"), "n0", name).code()).isEqualTo(2);
    assertThat(directory).isEmptyDirectory();
  }
}
