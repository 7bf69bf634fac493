package io.mirrorctl.nbd;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.nbd.RawClient.OptionReply;
import io.mirrorctl.nbd.server.DiskFencingEnforcer;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/** A disk server in a directory, which can be stopped and restarted on the same disk. */
public final class FencedServer implements Closeable {
  public static final UUID CLUSTER = new UUID(1, 2);
  public static final UUID OTHER_CLUSTER = new UUID(3, 4);
  public static final UUID STORAGE = new UUID(5, 6);

  public final Path state;
  private final Endpoint.Unix address;
  private final List<Endpoint> addresses = new ArrayList<>();
  private final BlockDevice disk;
  private boolean anonymousWriters;
  private Duration drainTimeout = Duration.ofSeconds(20);
  private UUID storage = STORAGE;
  private NbdServer server;

  public FencedServer(Path directory, BlockDevice disk) {
    this.state = directory.resolve("fences");
    this.address = new Endpoint.Unix(directory.resolve("socket"));
    this.disk = disk;
    addresses.add(address);
  }

  /** Also listens without TLS at the given host, for tests of TCP's own failures. */
  public FencedServer alsoAt(String host) {
    addresses.add(new Endpoint.Tcp(host, 0));
    return this;
  }

  public FencedServer allowingAnonymousWriters() {
    anonymousWriters = true;
    return this;
  }

  public FencedServer withDrainTimeout(Duration time) {
    drainTimeout = time;
    return this;
  }

  /** Sets the storage identity, to simulate a crash of the host. */
  public FencedServer withStorage(UUID value) {
    storage = value;
    return this;
  }

  public FencedServer start() throws IOException {
    return start(StallTolerantClock.env());
  }

  public FencedServer start(Env env) throws IOException {
    DiskFencingEnforcer fences =
        DiskFencingEnforcer.load(state, storage, anonymousWriters, env.ticker(), drainTimeout);
    var exports = new NbdExports();
    exports.add("disk", disk, "");
    NbdServerConfig config =
        NbdServerConfig.on(addresses.toArray(Endpoint[]::new))
            .withInsecure(addresses.size() > 1)
            .withTimeouts(Duration.ofMinutes(1), Duration.ofMinutes(1), Duration.ZERO);
    server = NbdServer.start(config, exports, Optional.of(fences), env);
    return this;
  }

  public static NodeIdentity node(int number, long incarnation) {
    return new NodeIdentity(CLUSTER, number, incarnation);
  }

  public int connections() {
    return server.connections();
  }

  /** Returns the server's TCP address. */
  public NbdUri remoteUri() {
    return NbdUri.parse("nbd://%s/disk".formatted(server.addresses().getLast()));
  }

  public NbdUri uri() {
    return NbdUri.parse("nbd+unix:///disk?socket=" + address.path());
  }

  public RawClient greeted() throws IOException {
    return RawClient.greeted(address);
  }

  /** Returns a client in the handshake phase that has identified itself. */
  public RawClient identified(NodeIdentity identity) throws IOException {
    RawClient client = greeted();
    List<OptionReply> replies = identify(client, identity);
    if (replies.getLast().type() != NbdProtocolConstants.REP_ACK) {
      client.close();
      throw new IOException(replies.getLast().text());
    }
    return client;
  }

  /** Returns a client in the transmission phase that has identified itself. */
  public RawClient using(NodeIdentity identity) throws IOException {
    RawClient client = identified(identity);
    OptionReply last = client.go("disk").getLast();
    if (last.type() != NbdProtocolConstants.REP_ACK) {
      client.close();
      throw new IOException(last.text());
    }
    return client;
  }

  public static List<OptionReply> identify(RawClient client, NodeIdentity identity)
      throws IOException {
    return client.option(NbdProtocolConstants.OPT_IDENTIFY, bytes(identity));
  }

  /** Sends a fence request and returns its only reply. */
  public static OptionReply fence(RawClient requester, NodeIdentity victim) throws IOException {
    return requester.option(NbdProtocolConstants.OPT_FENCE, bytes(victim)).getFirst();
  }

  public static byte[] bytes(NodeIdentity identity) {
    ByteBuffer bytes = ByteBuffer.allocate(NodeIdentity.BYTES);
    identity.writeTo(bytes);
    return bytes.array();
  }

  @Override
  public void close() throws IOException {
    server.close();
  }
}
