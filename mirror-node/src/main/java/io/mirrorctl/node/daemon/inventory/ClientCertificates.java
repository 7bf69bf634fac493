package io.mirrorctl.node.daemon.inventory;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.net.InetAddresses;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.nbd.server.OutsideClients;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.TlsContexts;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.OutsideClient;
import io.mirrorctl.node.daemon.VolumeReplication;
import io.mirrorctl.node.host.CertificateAuthority;
import java.io.IOException;
import java.net.InetAddress;
import java.net.NetworkInterface;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** Creates the certificates of outside clients and replicas, in the process of the command. */
public final class ClientCertificates {

  public static final String DEFAULT_ADDRESS = "0.0.0.0:10809";

  /** The names that keytool accepts in a certificate. */
  private static final Pattern DNS_NAME =
      Pattern.compile("[A-Za-z0-9][A-Za-z0-9-]*(\\.[A-Za-z0-9][A-Za-z0-9-]*)*");

  /** The node of a command. */
  public interface Node {
    <A> A call(NodeRequest<A> request) throws IOException, InterruptedException;
  }

  private ClientCertificates() {}

  /**
   * Creates a certificate for all names and addresses by which clients might reach this host.
   *
   * @throws IllegalArgumentException if the address is not of the form HOST:PORT
   */
  public static OutsideClient.Port newPort(String address) throws IOException {
    if (!(Endpoint.parse(address) instanceof Endpoint.Tcp(String host, int number))
        || number == 0) {
      throw new IllegalArgumentException("--listen needs an address of the form HOST:PORT");
    }
    List<String> names =
        Stream.of(HostName.local(), "localhost", host)
            .filter(one -> DNS_NAME.matcher(one).matches() && !InetAddresses.isInetAddress(one))
            .distinct()
            .toList();
    CertificateAuthority authority = CertificateAuthority.create();
    return new OutsideClient.Port(
        address,
        authority.certificate(),
        authority.issue("mirrorctl-node", names, ownAddresses(_ -> true)));
  }

  static List<String> ownAddresses(Predicate<InetAddress> filter) throws IOException {
    return NetworkInterface.networkInterfaces()
        .flatMap(NetworkInterface::inetAddresses)
        .filter(one -> !one.isLinkLocalAddress() && filter.test(one))
        .map(InetAddress::getHostAddress)
        .map(one -> one.replaceFirst("%.*", ""))
        .distinct()
        .toList();
  }

  /** Returns what the nodes store about a client's identity and the authorities that it trusts. */
  public static OutsideClient.Credentials credentials(String identity, String authorities)
      throws IOException {
    return new OutsideClient.Credentials(
        OutsideClients.fingerprint(TlsContexts.certificatesIn(identity).getFirst()),
        TlsContexts.certificatesIn(authorities).stream().map(OutsideClients::fingerprint).toList());
  }

  /**
   * Issues the grant of a volume, which invalidates its earlier one.
   *
   * @param addresses where the replica reaches the nodes, if not at their own addresses
   * @param listen the address of the port that a single host opens
   * @throws IllegalArgumentException if an address is invalid
   */
  public static String grant(
      Node node, String volume, List<String> addresses, Optional<String> listen)
      throws IOException, InterruptedException {
    ReplicaGrant.checkAddresses(addresses);
    String known = node.call(new NodeRequest.ServerAuthorities());
    checkArgument(
        listen.isEmpty() || known.isEmpty(), "the node already has an NBD port; omit --listen");
    Optional<OutsideClient.Port> port =
        known.isEmpty() ? Optional.of(newPort(listen.orElse(DEFAULT_ADDRESS))) : Optional.empty();
    String authorities = port.map(OutsideClient.Port::authority).orElse(known);
    // No server accepts the certificate of this authority unless the server lists it.
    String identity =
        CertificateAuthority.create().issue("mirrorctl-replica", List.of(), List.of());
    VolumeReplication.Granted granted =
        node.call(new VolumeReplication.Grant(volume, credentials(identity, authorities), port));
    return new ReplicaGrant(
            granted.site().replaceAll("[^A-Za-z0-9._:-]", "_"),
            volume,
            granted.array(),
            addresses.isEmpty() ? withOwnAddresses(granted.addresses()) : addresses,
            authorities,
            identity)
        .encode();
  }

  /**
   * A node that listens on all addresses announces its host name, which another site may not know.
   */
  private static List<String> withOwnAddresses(List<String> announced) throws IOException {
    List<String> all = new ArrayList<>(announced);
    for (String address : announced) {
      if (Endpoint.parse(address) instanceof Endpoint.Tcp(String host, int port)
          && host.equals(HostName.local())) {
        ownAddresses(one -> !one.isLoopbackAddress())
            .forEach(own -> all.add(new Endpoint.Tcp(own, port).toString()));
      }
    }
    return all.stream().distinct().limit(ReplicaGrant.MAX_ADDRESSES).toList();
  }
}
