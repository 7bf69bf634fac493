package io.mirrorctl.cli.setup;

import io.mirrorctl.cli.host.HostSystem;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * The NBD listeners that {@code setup} has configured for a cluster from before TLS was the
 * default. They need no opt-out until the second pass of the {@link TlsRollout}, because the other
 * hosts may still depend on them, and a reboot can start this release at any time.
 */
public final class PlainListeners {
  private PlainListeners() {}

  /**
   * Returns whether a server listens on TCP only at an address that {@code setup} has given it
   * without client certificates, and still restricts the addresses of its clients.
   *
   * @param addresses the values of the server's option {@code --nbd}
   * @param allowed the values of its option {@code --allow}
   */
  public static boolean cover(HostSystem host, List<String> addresses, List<String> allowed) {
    List<String> tcp =
        addresses.stream().filter(one -> !one.startsWith("unix:")).distinct().toList();
    return tcp.size() == 1 && !allowed.isEmpty() && includes(host, tcp.getFirst());
  }

  static boolean includes(HostSystem host, String address) {
    return addresses(host).contains(address);
  }

  private static List<String> addresses(HostSystem host) {
    Optional<HostSetupSettings> settings;
    try {
      settings = SetupState.load(host).map(SetupState::settings);
    } catch (IOException _) {
      return List.of(); // Only root can read the record, and the services of setup run as root.
    }
    return settings.filter(own -> own.cluster().filter(one -> !one.tls()).isPresent()).stream()
        .flatMap(own ->
            Stream.concat(
                    Stream.of(ClusterHost.NODE_PORT),
                    own.served().stream().map(HostSetupSettings.Export::port))
                .map(own.self()::endpoint))
        .toList();
  }
}
