package io.mirrorctl.nbd;

import com.google.common.base.Suppliers;
import io.mirrorctl.nbd.client.NbdClientConfig;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.function.Supplier;
import java.util.stream.Stream;

/**
 * The certificates for tests that need NBD over TCP, but are not about TLS. They are created once
 * per JVM. Servers and clients share one identity, which is valid for {@link #HOSTS}.
 */
public final class TestTls {
  private static final List<String> HOSTS =
      List.of("localhost", "127.0.0.1", "127.0.0.2", "127.0.0.3", "::1");
  private static final Supplier<Path> DIRECTORY = Suppliers.memoize(TestTls::create);

  private TestTls() {}

  private static Path create() {
    try {
      Path directory = Files.createTempDirectory("test-tls");
      directory.toFile().deleteOnExit();
      List<String> names =
          HOSTS.stream().map(host -> (host.equals("localhost") ? "DNS:" : "IP:") + host).toList();
      Certificates.authority(directory).sign("client", "ec", String.join(",", names));
      var policy =
          new ClientTlsPolicy(
              true,
              HOSTS,
              directory.resolve("ca-cert.pem"),
              directory.resolve("client-cert.pem"),
              directory.resolve("client-key.pem"));
      Files.writeString(directory.resolve("policy"), policy.format());
      try (Stream<Path> files = Files.list(directory)) {
        files.forEach(file -> file.toFile().deleteOnExit());
      }
      return directory;
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }

  /** Returns the directory, which has the file names that QEMU and libnbd expect of a client. */
  public static Path directory() {
    return DIRECTORY.get();
  }

  private static Path authority() {
    return directory().resolve("ca-cert.pem");
  }

  private static Path certificate() {
    return directory().resolve("client-cert.pem");
  }

  private static Path key() {
    return directory().resolve("client-key.pem");
  }

  /** Returns the settings of a server that requires client certificates. */
  public static NbdTls server() {
    return NbdTls.of(NbdTls.Mode.REQUIRE, certificate(), key()).withClientAuthority(authority());
  }

  /** Returns the settings of a client of such a server. */
  public static NbdClientTls client() {
    return NbdClientTls.trusting(authority()).presenting(certificate(), key());
  }

  /** Returns the default configuration of a client, with {@link #client}. */
  public static NbdClientConfig clientConfig() {
    return NbdClientConfig.DEFAULT.withTls(client());
  }

  /** Returns the options of {@code node} and {@code serve-disk} that equal {@link #server}. */
  public static List<String> serverOptions() {
    return List.of("--tls-cert=" + certificate(), "--tls-key=" + key(), "--tls-ca=" + authority());
  }

  /** Returns the options that equal {@link #client}. */
  public static List<String> clientOptions() {
    return List.of(
        "--disk-tls-cert=" + certificate(),
        "--disk-tls-key=" + key(),
        "--disk-tls-ca=" + authority());
  }

  /** Returns a {@link ClientTlsPolicy} file that applies {@link #client} to {@code nbd://} URLs. */
  public static Path policy() {
    return directory().resolve("policy");
  }
}
