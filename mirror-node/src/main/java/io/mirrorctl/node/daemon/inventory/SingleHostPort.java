package io.mirrorctl.node.daemon.inventory;

import io.mirrorctl.core.block.StateFile;
import io.mirrorctl.core.block.StateFile.FailurePolicy;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.PrivateDirectory;
import io.mirrorctl.node.daemon.OutsideClient;
import java.io.IOException;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;

/**
 * The NBD port of a single host that has outside clients, but no TCP address in its configuration.
 * Its settings are in the state directory, so opening it needs no restart. The key of its authority
 * is not kept, so no other certificate counts as a host's.
 *
 * <p>Threading: one call at a time.
 */
final class SingleHostPort {
  private final Path directory;
  private final StateFile address;
  private final StateFile authority;
  private final StateFile identity;
  private final NbdExports exports;
  private final Env env;
  private Optional<NbdServer> server = Optional.empty();

  SingleHostPort(Path directory, NbdExports exports, Env env) {
    this.directory = directory;
    this.address = new StateFile(directory.resolve("address"), FailurePolicy.KEEP_OLD);
    this.authority = new StateFile(directory.resolve("ca.pem"), FailurePolicy.KEEP_OLD);
    this.identity = new StateFile(directory.resolve("server.pem"), FailurePolicy.KEEP_OLD);
    this.exports = exports;
    this.env = env;
  }

  Path authorityFile() {
    return authority.path();
  }

  List<Endpoint> addresses() {
    return server.map(NbdServer::addresses).orElse(List.of());
  }

  /** Replaces the stored settings, and opens the port. */
  void create(OutsideClient.Port settings) throws IOException {
    close();
    PrivateDirectory.create(directory);
    identity.write(settings.identity());
    authority.write(settings.authority());
    address.write(settings.address() + "\n");
    open();
  }

  /** Opens the port with the stored settings, unless it is open. */
  void open() throws IOException {
    if (server.isEmpty()) {
      String text =
          address.read().orElseThrow(() -> new NoSuchFileException(address.path().toString()));
      Endpoint endpoint;
      try {
        endpoint = Endpoint.parse(text.strip());
      } catch (IllegalArgumentException e) {
        throw new IOException("%s is invalid: %s".formatted(address.path(), e.getMessage()), e);
      }
      NbdTls tls = NbdTls.mutual(identity.path(), authority.path());
      server =
          Optional.of(NbdServer.start(NbdServerConfig.on(endpoint).withTls(tls), exports, env));
    }
  }

  void close() throws IOException {
    Optional<NbdServer> open = server;
    server = Optional.empty();
    if (open.isPresent()) {
      open.get().close();
    }
  }
}
