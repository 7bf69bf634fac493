package io.mirrorctl.nbd.client;

import static io.mirrorctl.nbd.client.OptionChannel.printable;
import static io.mirrorctl.nbd.client.OptionChannel.unsupported;
import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.CharMatcher;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LostSession;
import io.mirrorctl.core.block.ShutdownListener.Vote;
import io.mirrorctl.nbd.DiskClient;
import io.mirrorctl.nbd.Nbd;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.nbd.ShutdownVotes;
import io.mirrorctl.nbd.client.OptionChannel.Reply;
import io.mirrorctl.net.ProtocolViolation;
import java.io.EOFException;
import java.io.IOException;
import java.net.SocketException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.UUID;
import javax.net.ssl.SSLException;

/**
 * The client's side of fixed newstyle negotiation, up to the transmission phase.
 *
 * <p>Asks for TLS (if the URI wants it, then nothing else goes before it), structured replies,
 * identifies itself (as a node of a cluster on a disk it shares, or as the disk's exclusive user),
 * asks for {@code base:allocation}, and the export with its block sizes; falls back to EXPORT_NAME
 * with servers that do not know GO. Nothing a server sends makes this allocate, loop or wait
 * without limit.
 */
final class ClientHandshake {

  /** Far more replies than any option of ours can sensibly have. */
  private static final int MAX_REPLIES = 64;

  private final OptionChannel server;
  private final NbdUri uri;
  private final NbdClientTls tls;
  private Optional<UUID> storage = Optional.empty();

  /** Whether this is a disk server, which has recorded our identity. */
  private boolean known;

  private boolean endsSessions;

  /** Greets the server on a fresh connection, and starts TLS if the URI wants it. */
  ClientHandshake(ClientSocket socket, NbdUri uri, NbdClientTls tls, Deadline deadline)
      throws IOException {
    this.server = new OptionChannel(socket, deadline);
    this.uri = uri;
    this.tls = tls;
    server.greet();
    if (uri.tls()) {
      server.startTls(tls, uri);
    }
  }

  /**
   * Negotiates up to the transmission phase.
   *
   * @param self our identity
   * @param session of the device that this connection is for
   * @param owed the nodes that the server has to refuse before it lets such a node have the export,
   *     by number with the last incarnation that is meant
   * @throws ProtocolViolation if the server does not keep to the protocol
   * @throws DeviceException if it refuses, or does not answer before the deadline
   */
  ServerExport negotiate(DiskClient self, SessionId session, Map<Integer, Long> owed)
      throws IOException {
    boolean structured = structuredReplies();
    switch (self) {
      case DiskClient.Unknown _ -> {}
      case DiskClient.Member(NodeIdentity node) -> {
        storage = identify(node);
        known = storage.isPresent();
        if (known && !owed.isEmpty()) {
          fence(node.peers(owed));
        }
      }
      case DiskClient.Single single -> claim(single);
      case DiskClient.Attached attached -> attach(attached);
    }
    if (known) {
      // earlier disk servers do not care
      endsSessions = server.ask(Nbd.OPT_SESSION, session.toBytes()).isAck();
    }
    OptionalInt context = structured ? allocationContext() : OptionalInt.empty();
    ServerExport export = choose(Nbd.OPT_GO, structured, context);
    if (server.hasMore()) {
      throw new ProtocolViolation("it sends replies before there is a request");
    }
    return export;
  }

  /**
   * Negotiates as a read-only client: a disk server then keeps nothing of the visit.
   *
   * @param insists whether to look also if the server does not identify clients
   * @return empty if it does not, and the client has gone without the export
   */
  Optional<ServerExport> look(DiskClient.Single reader, boolean insists) throws IOException {
    boolean structured = structuredReplies();
    claim(reader);
    if (!known && !insists) {
      server.abort();
      return Optional.empty();
    }
    return Optional.of(choose(Nbd.OPT_GO, structured, OptionalInt.empty()));
  }

  /** Requests the report about the server's host. Servers of earlier releases have none. */
  String hostReport() throws IOException {
    byte[] export = uri.export().getBytes(UTF_8);
    Reply reply =
        server.ask(
            Nbd.OPT_HOST_REPORT,
            ByteBuffer.allocate(4 + export.length).putInt(export.length).put(export).array());
    if (reply.type() != Nbd.REP_HOST_REPORT) {
      return "";
    }
    String report = UTF_8.decode(reply.data()).toString();
    return server.reply(Nbd.OPT_HOST_REPORT).isAck() ? report : "";
  }

  /** Asks why the export would not survive a restart, and disconnects. */
  Optional<String> checkPath() throws IOException {
    byte[] export = uri.export().getBytes(UTF_8);
    Reply reply =
        server.ask(
            Nbd.OPT_CHECK_PATH,
            ByteBuffer.allocate(4 + export.length).putInt(export.length).put(export).array());
    Optional<String> fault = Optional.empty();
    if (reply.type() == Nbd.REP_PATH_FAULT) {
      fault =
          Optional.of(CharMatcher.javaIsoControl().replaceFrom(UTF_8.decode(reply.data()), '?'));
      reply = server.reply(Nbd.OPT_CHECK_PATH);
    }
    server.abort();
    if (!reply.isAck()) {
      throw reply.type() == Nbd.REP_ERR_UNSUP
          ? unsupported("the server does not check its path")
          : refused(reply);
    }
    return fault;
  }

  /** Asks what the export is like at the moment, and goes. */
  ServerExport describe() throws IOException {
    ServerExport export = choose(Nbd.OPT_INFO, false, OptionalInt.empty());
    server.abort();
    return export;
  }

  /**
   * Instructs a server to refuse nodes, and goes.
   *
   * @param expected the storage that it has to have, so that it is the right server
   * @throws IOException if it has not, or one cannot know
   */
  void fence(NodeIdentity node, List<NodeIdentity> victims, Optional<UUID> expected)
      throws IOException {
    Optional<UUID> found = identify(node);
    if (found.isEmpty()) {
      throw unsupported("the server no longer knows its clients");
    }
    if (!found.equals(expected)) {
      throw new DeviceException(IoFailure.OTHER, "the server has other storage than before");
    }
    fence(victims);
    server.abort();
  }

  /**
   * Has a server end a session that another node has lost, and goes.
   *
   * @throws IOException unless the server that had the session confirms it
   */
  void cut(NodeIdentity node, LostSession lost) throws IOException {
    if (!identify(node).equals(Optional.of(lost.storage()))) {
      throw new DeviceException(IoFailure.OTHER, "the session was with another server");
    }
    Reply reply = server.ask(Nbd.OPT_CUT, new SessionId(lost.device(), lost.number()).toBytes());
    if (!reply.isAck()) {
      throw new DeviceException(
          IoFailure.OTHER, "the server has not cut the session" + reply.text());
    }
    server.abort();
  }

  /** Names the client that wants the disk for itself; only disk servers care. */
  private void claim(DiskClient.Single self) throws IOException {
    int writes = self.writes() ? (self.returns() ? 2 : 1) : 0;
    known = server.ask(Nbd.OPT_CLAIM, client(self.id(), writes, self.name())).isAck();
  }

  /** Names the client that wants to be the only one that has the array attached. */
  private void attach(DiskClient.Attached self) throws IOException {
    Reply reply =
        server.ask(Nbd.OPT_ATTACH, client(self.id(), self.returns() ? 2 : 1, self.name()));
    if (!reply.isAck()) {
      throw unsupported(
          "the server is no node of this release, so it does not keep other hosts from the array"
              + reply.text());
    }
    known = true;
  }

  /** Sends a vote, and returns whether the server announces its shutdown. It can be repeated. */
  boolean pollShutdown(Vote vote, Deadline deadline) throws IOException {
    server.extendTo(deadline);
    Reply reply = server.ask(Nbd.OPT_POLL_SHUTDOWN, ShutdownVotes.encode(vote));
    if (reply.type() != Nbd.REP_ERR_SHUTDOWN && !reply.isAck()) {
      throw unsupported("the server does not announce shutdowns");
    }
    return reply.isError();
  }

  private static byte[] client(UUID id, int writes, String name) {
    byte[] text = name.getBytes(UTF_8);
    return ByteBuffer.allocate(2 * Long.BYTES + 2 * Integer.BYTES + text.length)
        .putLong(id.getMostSignificantBits())
        .putLong(id.getLeastSignificantBits())
        .putInt(writes)
        .putInt(text.length)
        .put(text)
        .array();
  }

  /** Identifies this node; empty if the server does not want to know. */
  private Optional<UUID> identify(NodeIdentity node) throws IOException {
    Reply reply = server.ask(Nbd.OPT_IDENTIFY, bytes(List.of(node)));

    if (reply.type() == Nbd.REP_ERR_POLICY) {
      throw new DeviceException(
          IoFailure.GONE, "the server does not serve %s%s".formatted(node, reply.text()));
    }
    if (reply.type() == Nbd.REP_ERR_PLATFORM) {
      throw new DeviceException(
          IoFailure.GONE, "the server cannot serve %s yet%s".formatted(node, reply.text()));
    }
    if (reply.isError()) {
      return Optional.empty();
    }
    if (reply.type() != Nbd.REP_STORAGE || reply.data().remaining() != 2 * Long.BYTES) {
      throw new ProtocolViolation("a wrong answer to who we are");
    }
    ByteBuffer id = reply.data();
    server.reply(Nbd.OPT_IDENTIFY).mustBeAck();
    return Optional.of(new UUID(id.getLong(), id.getLong()));
  }

  private void fence(List<NodeIdentity> victims) throws IOException {
    Reply reply = server.ask(Nbd.OPT_FENCE, bytes(victims));
    if (!reply.isAck()) {
      throw new DeviceException(
          reply.type() == Nbd.REP_ERR_POLICY ? IoFailure.BUSY : IoFailure.OTHER,
          "the server has not fenced %s%s"
              .formatted(
                  victims.size() == 1 ? victims.getFirst() : victims.size() + " nodes",
                  reply.text()));
    }
  }

  private static byte[] bytes(List<NodeIdentity> nodes) {
    ByteBuffer data = ByteBuffer.allocate(nodes.size() * NodeIdentity.BYTES);
    nodes.forEach(node -> node.put(data));
    return data.array();
  }

  private boolean structuredReplies() throws IOException {
    try {
      return server.ask(Nbd.OPT_STRUCTURED_REPLY).isAck();
    } catch (EOFException | SocketException | SSLException e) {
      if (!uri.tls()) {
        throw e;
      }
      // a client's certificate is looked at when the client thinks that TLS is ready
      throw new IOException(
          "the server hung up after the start of TLS; it may "
              + (tls.certificate().isPresent()
                  ? "not accept this client's certificate; show one that its authorities have signed"
                  : "want a certificate of its clients; show one with --disk-tls-cert and --disk-tls-key"),
          e);
    }
  }

  private OptionalInt allocationContext() throws IOException {
    byte[] export = uri.export().getBytes(UTF_8);
    byte[] context = Nbd.CONTEXT_BASE_ALLOCATION.getBytes(UTF_8);
    ByteBuffer request = ByteBuffer.allocate(4 + export.length + 4 + 4 + context.length);
    request.putInt(export.length).put(export).putInt(1).putInt(context.length).put(context);
    server.sendOption(Nbd.OPT_SET_META_CONTEXT, request.array());
    OptionalInt id = OptionalInt.empty();
    for (int replies = 0; replies < MAX_REPLIES; replies++) {
      Reply reply = server.reply(Nbd.OPT_SET_META_CONTEXT);
      if (reply.isError()) {
        // if it is about the export, asking for that will say so better
        return OptionalInt.empty();
      }
      if (reply.type() != Nbd.REP_META_CONTEXT) {
        reply.mustBeAck();
        return id;
      }
      if (reply.data().remaining() < 4 || id.isPresent()) {
        throw new ProtocolViolation("a wrong answer to the question for one context");
      }
      id = OptionalInt.of(reply.data().getInt());
      String name = UTF_8.decode(reply.data()).toString();
      if (!name.equals(Nbd.CONTEXT_BASE_ALLOCATION)) {
        throw new ProtocolViolation("a context that was not asked for: " + printable(name));
      }
    }
    throw tooManyReplies();
  }

  /**
   * Asks for the export.
   *
   * @param option {@code OPT_GO}, or {@code OPT_INFO} only to know what it is like
   */
  private ServerExport choose(int option, boolean structured, OptionalInt context)
      throws IOException {
    byte[] export = uri.export().getBytes(UTF_8);
    ByteBuffer request = ByteBuffer.allocate(4 + export.length + 2 + 2 + 2);
    request.putInt(export.length).put(export);
    request
        .putShort((short) 2)
        .putShort((short) Nbd.INFO_BLOCK_SIZE)
        .putShort((short) Nbd.INFO_DESCRIPTION);
    server.sendOption(option, request.array());
    Optional<ByteBuffer> sizeAndFlags = Optional.empty();
    BlockSizes sizes = ServerExport.DEFAULT_SIZES;
    String description = "";
    for (int replies = 0; replies < MAX_REPLIES; replies++) {
      Reply reply = server.reply(option);
      if (reply.type() == Nbd.REP_ERR_UNSUP && option == Nbd.OPT_GO && sizeAndFlags.isEmpty()) {
        return export(
            server.exportName(uri.export()), ServerExport.DEFAULT_SIZES, structured, context, "");
      }
      if (reply.isError()) {
        throw refused(reply);
      }
      if (reply.type() != Nbd.REP_INFO) {
        reply.mustBeAck();
        if (sizeAndFlags.isEmpty()) {
          throw new ProtocolViolation("it lets us have the export and does not say its size");
        }
        return export(sizeAndFlags.get(), sizes, structured, context, description);
      }
      ByteBuffer info = reply.data();
      int type = info.remaining() < 2 ? -1 : info.getShort() & 0xffff;
      int expected =
          switch (type) {
            case Nbd.INFO_EXPORT -> 10;
            case Nbd.INFO_BLOCK_SIZE -> 12;
            case -1 -> -1;
            default -> info.remaining();
          };
      if (info.remaining() != expected) {
        throw new ProtocolViolation("information about the export of a wrong length");
      }
      if (type == Nbd.INFO_EXPORT) {
        sizeAndFlags = Optional.of(info);
      } else if (type == Nbd.INFO_BLOCK_SIZE) {
        sizes = ServerExport.sizesFor(info.getInt(), info.getInt(), info.getInt());
      } else if (type == Nbd.INFO_DESCRIPTION) {
        description = UTF_8.decode(info).toString();
      }
    }
    throw tooManyReplies();
  }

  private ServerExport export(
      ByteBuffer sizeAndFlags,
      BlockSizes sizes,
      boolean structured,
      OptionalInt context,
      String description) {
    long size = sizeAndFlags.getLong();
    int flags = sizeAndFlags.getShort() & 0xffff;
    int known = (flags & Nbd.FLAG_HAS_FLAGS) == 0 ? 0 : flags;
    return new ServerExport(
        size, known, sizes, structured, context, description, storage, endsSessions);
  }

  private IOException refused(Reply reply) {
    String export = "export \"" + uri.export() + "\"";
    return switch (reply.type()) {
      case Nbd.REP_ERR_UNKNOWN ->
          new DeviceException(IoFailure.GONE, "the server has no " + export + reply.text());

      case Nbd.REP_ERR_POLICY ->
          new DeviceException(
              known ? IoFailure.BUSY : IoFailure.READ_ONLY,
              "the server does not let us have " + export + reply.text());
      case Nbd.REP_ERR_SHUTDOWN ->
          new DeviceException(IoFailure.GONE, "the server is shutting down" + reply.text());
      default ->
          new DeviceException(
              IoFailure.OTHER,
              "the server refuses %s with error %d%s"
                  .formatted(export, reply.type() & ~Nbd.REP_FLAG_ERROR, reply.text()));
    };
  }

  private static ProtocolViolation tooManyReplies() {
    return new ProtocolViolation("more than " + MAX_REPLIES + " replies to one option");
  }
}
