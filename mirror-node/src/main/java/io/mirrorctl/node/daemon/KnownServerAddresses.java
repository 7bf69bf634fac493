package io.mirrorctl.node.daemon;

import io.mirrorctl.nbd.NbdClientTls;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;

/**
 * The addresses of the nodes and disk servers that are known to a node. Commands look up these
 * addresses so that the user does not have to type them.
 *
 * @param cluster the name of the node's cluster
 * @param peers the NBD URLs of the other nodes
 * @param disks the URLs of the disk servers, by their short names {@code NODE:EXPORT}
 * @param sharedArrays the names of the arrays that other nodes can serve too
 * @param requiresTls whether the node's own NBD addresses require TLS
 * @param tlsCa the node's {@code disk-tls-ca} file
 * @param tlsCertificate the node's {@code disk-tls-cert} file
 * @param tlsKey the node's {@code disk-tls-key} file
 */
public record KnownServerAddresses(
    Optional<String> cluster,
    List<String> peers,
    Map<String, String> disks,
    Set<String> sharedArrays,
    boolean requiresTls,
    Optional<Path> tlsCa,
    Optional<Path> tlsCertificate,
    Optional<Path> tlsKey) {
  /** Returns the certificates with which the node connects to NBD servers. */
  public NbdClientTls clientTls() {
    return new NbdClientTls(tlsCa, tlsCertificate, tlsKey, true);
  }
}
