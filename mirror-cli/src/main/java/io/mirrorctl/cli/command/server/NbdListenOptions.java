package io.mirrorctl.cli.command.server;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.net.AddressRange;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.InheritedSocket;
import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import picocli.CommandLine.Option;

/** The options that control which NBD clients a server accepts and how it uses TLS. */
final class NbdListenOptions {
  @Option(
      names = "--allow",
      paramLabel = "ADDR",
      description =
          "Accept TCP connections for NBD and iSCSI only from this address or network"
              + " (10.0.0.0/24, fd00::/8). May be repeated. Include 127.0.0.1 if this host"
              + " needs to connect. By default, any address may connect. On a node, --iscsi-allow"
              + " replaces this list for iSCSI.")
  private List<String> allow = new ArrayList<>();

  @Option(
      names = "--tls",
      paramLabel = "off|allow|require",
      description =
          "Whether NBD clients may or must use TLS. Default: require if there is a"
              + " certificate, otherwise off.")
  private Optional<NbdTls.Mode> tls;

  @Option(
      names = "--tls-cert",
      paramLabel = "FILE",
      description =
          "PEM file with the certificate of the NBD server, followed by any"
              + " intermediate certificates.")
  private Optional<Path> tlsCertificates;

  @Option(
      names = "--tls-key",
      paramLabel = "FILE",
      description = "PEM file with the server certificate's private key (unencrypted PKCS#8).")
  private Optional<Path> tlsKey;

  @Option(
      names = "--tls-ca",
      paramLabel = "FILE",
      description = "PEM file with the CA certificates that verify clients.")
  private Optional<Path> tlsAuthority;

  @Option(
      names = "--tls-client-certs",
      description = "Serve only clients with a certificate issued by --tls-ca.")
  private boolean tlsClientCertificates;

  /**
   * Returns the TLS settings.
   *
   * @throws IllegalArgumentException if the options are invalid
   */
  NbdTls tls() {
    NbdTls.Mode mode =
        tls.orElse(tlsCertificates.isPresent() ? NbdTls.Mode.REQUIRE : NbdTls.Mode.OFF);
    if (tlsClientCertificates != tlsAuthority.isPresent()) {
      throw new IllegalArgumentException("--tls-client-certs and --tls-ca must be used together");
    }
    if (mode == NbdTls.Mode.OFF
        && (tlsCertificates.isPresent() || tlsKey.isPresent() || tlsClientCertificates)) {
      throw new IllegalArgumentException(
          "--tls off cannot be combined with a certificate, its key or client certificates");
    }
    return new NbdTls(mode, tlsCertificates, tlsKey, tlsAuthority);
  }

  /**
   * Returns the client addresses that are allowed to connect. An empty list allows all addresses.
   *
   * @throws IllegalArgumentException if an address is invalid
   */
  List<AddressRange> allowed() {
    return parseRanges("--allow", allow);
  }

  /** Parses the values of an option that lists addresses and networks. */
  static List<AddressRange> parseRanges(String option, List<String> values) {
    return values.stream()
        .map(text -> {
          try {
            return AddressRange.parse(text);
          } catch (IllegalArgumentException e) {
            throw new IllegalArgumentException(option + " " + e.getMessage(), e);
          }
        })
        .toList();
  }

  /**
   * Returns the listen addresses from the command line. If the command line gives no address, this
   * method returns the address of the socket that this process inherited.
   */
  static List<Endpoint> addresses(List<String> typed) throws IOException {
    return typed.isEmpty()
        ? InheritedSocket.address().stream().toList()
        : typed.stream().map(NbdListenOptions::address).toList();
  }

  private static Endpoint address(String typed) {
    try {
      return Endpoint.parse(typed);
    } catch (IllegalArgumentException e) {
      throw new IllegalArgumentException("--nbd: " + e.getMessage(), e);
    }
  }

  /** Prints a warning for each listen address that lets other hosts read and write without TLS. */
  static void warnIfExposed(
      List<Endpoint> addresses, NbdTls tls, List<AddressRange> allowed, Console console) {
    boolean onlyThisHost =
        !allowed.isEmpty() && allowed.stream().allMatch(r -> r.first().isLoopbackAddress());
    if (tls.mode() == NbdTls.Mode.REQUIRE || onlyThisHost) {
      return;
    }
    String clients =
        allowed.isEmpty()
            ? "anyone on those hosts"
            : "anyone at " + allowed.stream().map(AddressRange::toString).collect(joining(", "));
    addresses.stream()
        .filter(NbdListenOptions::isRemotelyReachable)
        .forEach(address ->
            console.note(
                "NBD at %s can be reached from other hosts%s, and %s can read and write without TLS; %s",
                address,
                address instanceof Endpoint.Tcp tcp && tcp.host().isEmpty()
                    ? " through every interface of this host"
                    : "",
                clients,
                allowed.isEmpty()
                    ? "limit that with --allow, --tls-cert or another address"
                    : "if that network is not trusted, use TLS (see --tls-cert)"));
  }

  /** Prints a warning for each iSCSI portal that accepts login attempts from any other host. */
  static void warnIfPortalsExposed(
      List<Endpoint.Tcp> portals, List<AddressRange> allowed, Console console) {
    if (!allowed.isEmpty()) {
      return;
    }
    portals.stream()
        .filter(NbdListenOptions::isRemotelyReachable)
        .forEach(portal ->
            console.note(
                "iSCSI at %s can be reached from other hosts%s, and any of them can"
                    + " claim the name of an allowed initiator; limit that with --iscsi-allow, or"
                    + " require a secret with mirrorctl target allow IQN INITIATOR"
                    + " --chap-user U --chap-secret-file FILE",
                portal, portal.host().isEmpty() ? " through every interface of this host" : ""));
  }

  /** Returns whether another host can connect to the address. */
  private static boolean isRemotelyReachable(Endpoint address) {
    return switch (address) {
      case Endpoint.Unix _ -> false;
      case Endpoint.Tcp tcp -> tcp.host().isEmpty() || isRemotelyReachable(tcp.host());
    };
  }

  /** Returns whether another host can connect to the given host name or address. */
  static boolean isRemotelyReachable(String host) {
    try {
      return !InetAddress.getByName(host).isLoopbackAddress();
    } catch (UnknownHostException e) {
      return false; // Listening on an unknown host will fail later with a better message.
    }
  }
}
