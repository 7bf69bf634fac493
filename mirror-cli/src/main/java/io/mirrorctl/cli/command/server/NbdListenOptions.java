package io.mirrorctl.cli.command.server;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.net.AddressRange;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.HandedSocket;
import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import picocli.CommandLine.Option;

/** Which NBD clients a listening process serves, and how it encrypts. */
final class NbdListenOptions {
  @Option(
      names = "--allow",
      paramLabel = "ADDR",
      description =
          "Only clients at this address, or in this network (10.0.0.0/24, fd00::/8), may connect over"
              + " TCP, for NBD and iSCSI. May be repeated, and has to name 127.0.0.1 too if this host is"
              + " to connect; everybody may if left out.")
  private List<String> allow = new ArrayList<>();

  @Option(
      names = "--tls",
      paramLabel = "off|allow|require",
      description =
          "Whether NBD clients may or must use TLS; require if there is a certificate, else off.")
  private Optional<NbdTls.Mode> tls;

  @Option(
      names = "--tls-cert",
      paramLabel = "FILE",
      description =
          "PEM file with the certificate of the NBD server and those that lead to its CA.")
  private Optional<Path> tlsCertificates;

  @Option(
      names = "--tls-key",
      paramLabel = "FILE",
      description = "PEM file with its private key, PKCS#8, not encrypted.")
  private Optional<Path> tlsKey;

  @Option(
      names = "--tls-ca",
      paramLabel = "FILE",
      description = "PEM file with the CAs of client certificates.")
  private Optional<Path> tlsAuthority;

  @Option(
      names = "--tls-client-certs",
      description = "Only clients with a certificate of --tls-ca are served.")
  private boolean tlsClientCertificates;

  /**
   * What the options say.
   *
   * @throws IllegalArgumentException if they cannot be meant
   */
  NbdTls tls() {
    NbdTls.Mode mode =
        tls.orElse(tlsCertificates.isPresent() ? NbdTls.Mode.REQUIRE : NbdTls.Mode.OFF);
    if (tlsClientCertificates != tlsAuthority.isPresent()) {
      throw new IllegalArgumentException("--tls-client-certs and --tls-ca need each other");
    }
    if (mode == NbdTls.Mode.OFF
        && (tlsCertificates.isPresent() || tlsKey.isPresent() || tlsClientCertificates)) {
      throw new IllegalArgumentException(
          "--tls off does not go with a certificate, its key or client certificates");
    }
    return new NbdTls(mode, tlsCertificates, tlsKey, tlsAuthority);
  }

  /**
   * The addresses that may connect; all if the list is empty.
   *
   * @throws IllegalArgumentException if it cannot be meant
   */
  List<AddressRange> allowed() {
    return allow.stream()
        .map(text -> {
          try {
            return AddressRange.parse(text);
          } catch (IllegalArgumentException e) {
            throw new IllegalArgumentException("--allow " + e.getMessage(), e);
          }
        })
        .toList();
  }

  /** Those that were typed; else where the socket listens that was handed to this process. */
  static List<Endpoint> addresses(List<String> typed) throws IOException {
    return typed.isEmpty()
        ? HandedSocket.address().stream().toList()
        : typed.stream().map(NbdListenOptions::address).toList();
  }

  private static Endpoint address(String typed) {
    try {
      return Endpoint.parse(typed);
    } catch (IllegalArgumentException e) {
      throw new IllegalArgumentException("--nbd: " + e.getMessage(), e);
    }
  }

  /** Says where others can do as they like. */
  static void warn(
      List<Endpoint> addresses, NbdTls tls, List<AddressRange> allowed, Console console) {
    boolean onlyThisHost =
        !allowed.isEmpty() && allowed.stream().allMatch(r -> r.first().isLoopbackAddress());
    if (tls.mode() == NbdTls.Mode.REQUIRE || onlyThisHost) {
      return;
    }
    String who =
        allowed.isEmpty()
            ? "anybody there"
            : "anybody at " + allowed.stream().map(AddressRange::toString).collect(joining(", "));
    addresses.stream()
        .filter(NbdListenOptions::isOpenToOthers)
        .forEach(address ->
            console.note(
                "NBD at %s can be reached from other hosts%s, and %s can read and write without TLS; limit that with --allow, --tls-cert or another address",
                address,
                address instanceof Endpoint.Tcp tcp && tcp.host().isEmpty()
                    ? " through every interface of this one"
                    : "",
                who));
  }

  /** Says where others can try to log in. */
  static void warnOfPortals(
      List<Endpoint.Tcp> portals, List<AddressRange> allowed, Console console) {
    if (!allowed.isEmpty()) {
      return;
    }
    portals.stream()
        .filter(NbdListenOptions::isOpenToOthers)
        .forEach(portal ->
            console.note(
                "iSCSI at %s can be reached from other hosts%s, and anybody there can give the name of an initiator that is allowed; limit that with --allow, or ask for a secret with mirrorctl target allow IQN INITIATOR --chap-user U --chap-secret-file FILE",
                portal, portal.host().isEmpty() ? " through every interface of this one" : ""));
  }

  /** Whether somebody on another host can connect there. */
  private static boolean isOpenToOthers(Endpoint address) {
    return switch (address) {
      case Endpoint.Unix _ -> false;
      case Endpoint.Tcp tcp -> tcp.host().isEmpty() || isOpenToOthers(tcp.host());
    };
  }

  /** The same of a host's name or address. */
  static boolean isOpenToOthers(String host) {
    try {
      return !InetAddress.getByName(host).isLoopbackAddress();
    } catch (UnknownHostException e) {
      return false; // listening there will fail with a better message
    }
  }
}
