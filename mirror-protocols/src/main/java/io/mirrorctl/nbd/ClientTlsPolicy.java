package io.mirrorctl.nbd;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.CharMatcher;
import com.google.common.base.Splitter;
import com.google.common.net.InetAddresses;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.io.StringReader;
import java.nio.file.AccessDeniedException;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.Properties;

/**
 * A rule that makes NBD clients use TLS with certain hosts even at {@code nbd://} URLs.
 *
 * <p>A cluster that was created without TLS has recorded such URLs in many places, where they also
 * serve as the names of disks, and a running attachment cannot change its URLs. The policy lets the
 * cluster turn TLS on without changing any of them.
 *
 * @param required whether the client refuses a server that does not offer TLS. Otherwise, it
 *     continues without TLS
 * @param hosts the names and addresses of the hosts to which the policy applies
 * @param authorities the file with the authorities that sign the certificates of those hosts
 * @param certificate the file with the client's certificate
 * @param key the file with the client's private key
 */
public record ClientTlsPolicy(
    boolean required, List<String> hosts, Path authorities, Path certificate, Path key) {
  /** The file that holds the policy of a host. */
  public static final String HOST_FILE = "/etc/mirrorctl/client-tls.conf";

  public ClientTlsPolicy {
    hosts = List.copyOf(hosts);
  }

  /**
   * Reads a policy. The result is empty if the file does not exist, or if this user may not read
   * it, because such a user cannot read the key either.
   *
   * @throws IOException if the file is invalid
   */
  public static Optional<ClientTlsPolicy> read(Path file) throws IOException {
    try {
      return Optional.of(parse(new String(SizeLimitedFileIo.read(file), UTF_8)));
    } catch (NoSuchFileException | AccessDeniedException e) {
      return Optional.empty();
    } catch (IllegalArgumentException e) {
      throw new IOException(
          "%s is invalid: %s; correct it, or copy it from another host of the cluster"
              .formatted(file, e.getMessage()),
          e);
    }
  }

  /**
   * Parses the contents of a policy file.
   *
   * @throws IllegalArgumentException if they are invalid
   */
  public static ClientTlsPolicy parse(String text) throws IOException {
    var values = new Properties();
    values.load(new StringReader(text));
    return new ClientTlsPolicy(
        switch (value(values, "tls")) {
          case "allow" -> false;
          case "require" -> true;
          default -> throw new IllegalArgumentException("tls must be allow or require");
        },
        Splitter.on(CharMatcher.anyOf(", \t"))
            .omitEmptyStrings()
            .splitToList(value(values, "hosts")),
        Path.of(value(values, "ca")),
        Path.of(value(values, "cert")),
        Path.of(value(values, "key")));
  }

  private static String value(Properties values, String key) {
    String value = values.getProperty(key, "").strip();
    if (value.isEmpty()) {
      throw new IllegalArgumentException("the key %s is missing".formatted(key));
    }
    return value;
  }

  /** Returns the contents of a file from which {@link #read} reads this policy. */
  public String format() {
    return "tls=%s\nhosts=%s\nca=%s\ncert=%s\nkey=%s\n"
        .formatted(
            required ? "require" : "allow", String.join(" ", hosts), authorities, certificate, key);
  }

  /** Returns whether the policy applies to a server. Host names are not resolved. */
  public boolean covers(Endpoint server) {
    return server instanceof Endpoint.Tcp(String host, int _)
        && hosts.stream()
            .map(ClientTlsPolicy::normalize)
            .anyMatch(normalize(host)::equalsIgnoreCase);
  }

  private static String normalize(String host) {
    return InetAddresses.isInetAddress(host)
        ? InetAddresses.toAddrString(InetAddresses.forString(host))
        : host;
  }

  /** Returns the settings for connections to the servers that the policy covers. */
  public NbdClientTls tls() {
    return NbdClientTls.trusting(authorities).presenting(certificate, key);
  }
}
