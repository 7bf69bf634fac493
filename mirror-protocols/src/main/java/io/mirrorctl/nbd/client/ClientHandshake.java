package io.mirrorctl.nbd.client;

import static io.mirrorctl.nbd.client.HandshakeOptionChannel.printable;
import static io.mirrorctl.nbd.client.HandshakeOptionChannel.unsupported;
import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.CharMatcher;
import com.google.common.primitives.Shorts;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DiskServerShutdownListener.Vote;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LocalFile;
import io.mirrorctl.core.block.LostSession;
import io.mirrorctl.core.pool.FileOpeningException;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.nbd.ShutdownVoteCodec;
import io.mirrorctl.nbd.client.HandshakeOptionChannel.Reply;
import io.mirrorctl.net.ProtocolViolation;
import java.io.EOFException;
import java.io.IOException;
import java.net.SocketException;
import java.nio.ByteBuffer;
import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.UUID;
import javax.net.ssl.SSLException;

/**
 * The client side of fixed newstyle negotiation, up to the transmission phase.
 *
 * <p>If the URI requires TLS, the client starts TLS before any other option. The client then
 * requests structured replies. Next, it identifies itself, either as a cluster node on a shared
 * disk or as the disk's exclusive user. Finally, it requests the {@code base:allocation} metadata
 * context, selects the export and obtains the export's block sizes. If the server does not support
 * NBD_OPT_GO, the client falls back to NBD_OPT_EXPORT_NAME. No input from the server can cause
 * unbounded allocation, looping or waiting.
 */
final class ClientHandshake {

  /**
   * The maximum number of replies to one option. A well-behaved server stays far below this limit.
   */
  private static final int MAX_REPLIES = 64;

  private final ClientSocket socket;
  private final HandshakeOptionChannel server;
  private final NbdUri uri;
  private final NbdClientTls tls;
  private Optional<UUID> storageId = Optional.empty();

  /** Whether the server is a disk server that has recorded this client's identity. */
  private boolean identified;

  private boolean endsSessions;
  private Optional<LocalFile> localFile = Optional.empty();

  /** Exchanges greetings with the server on a new connection, and starts TLS where it applies. */
  ClientHandshake(ClientSocket socket, NbdUri uri, NbdClientTls tls, Deadline deadline)
      throws IOException {
    this.server = new HandshakeOptionChannel(socket, deadline);
    this.uri = uri;
    this.tls = tls;
    this.socket = socket;
    server.greet();
    server.startTls(tls, uri);
  }

  /**
   * Negotiates up to the transmission phase.
   *
   * @param self this client's identity
   * @param session the session that this connection belongs to
   * @param pendingFences the nodes that the server must fence before it grants the export to this
   *     node. The map gives the last incarnation to fence for each node number
   * @throws ProtocolViolation if the server violates the protocol
   * @throws DeviceException if the server refuses, or does not reply before the deadline
   */
  NegotiatedExport negotiate(
      DiskClientIdentity self, SessionId session, Map<Integer, Long> pendingFences)
      throws IOException {
    boolean structured = negotiateStructuredReplies();
    switch (self) {
      case DiskClientIdentity.Unknown _ -> {}
      case DiskClientIdentity.Member(NodeIdentity node) -> {
        storageId = identify(node);
        identified = storageId.isPresent();
        if (identified && !pendingFences.isEmpty()) {
          fence(node.peers(pendingFences));
        }
      }
      case DiskClientIdentity.Standalone single -> claim(single);
      case DiskClientIdentity.Attached attached -> attach(attached);
    }
    if (identified) {
      // Disk servers of earlier releases do not support this option.
      endsSessions = server.request(NbdProtocolConstants.OPT_SESSION, session.toBytes()).isAck();
    }
    if (storageId.isPresent()) {
      testPath();
    }
    OptionalInt context = structured ? negotiateAllocationContext() : OptionalInt.empty();
    NegotiatedExport export = requestExport(NbdProtocolConstants.OPT_GO, structured, context);
    if (server.hasBufferedInput()) {
      throw new ProtocolViolation("replies were sent before any request");
    }
    return export;
  }

  /**
   * Exchanges large packets with a disk server. On a path that drops only those, the handshake then
   * times out. Otherwise, the disk would look reachable, and would be used until the next write
   * stalls. A server of an earlier release receives the padding, but sends none.
   */
  private void testPath() throws IOException {
    Reply reply =
        server.request(
            NbdProtocolConstants.OPT_TEST_PATH, new byte[NbdProtocolConstants.PATH_TEST_BYTES]);
    for (int replies = 0; reply.type() == NbdProtocolConstants.REP_PADDING; replies++) {
      if (replies == MAX_REPLIES) {
        throw tooManyReplies();
      }
      reply = server.readReply(NbdProtocolConstants.OPT_TEST_PATH);
    }
  }

  /**
   * Negotiates as a read-only client. A disk server keeps no state for read-only clients.
   *
   * @param allowUntracked whether to open the export even if the server does not track client
   *     identities
   * @return the export, or empty if the client disconnected because the server does not track
   *     client identities
   */
  Optional<NegotiatedExport> probe(DiskClientIdentity.Standalone reader, boolean allowUntracked)
      throws IOException {
    boolean structured = negotiateStructuredReplies();
    claim(reader);
    if (!identified && !allowUntracked) {
      server.abort();
      return Optional.empty();
    }
    return Optional.of(requestExport(NbdProtocolConstants.OPT_GO, structured, OptionalInt.empty()));
  }

  /**
   * Requests the server's report about its host. Returns an empty string for servers of earlier
   * releases, which send no report.
   */
  String hostReport(String export, Deadline deadline) throws IOException {
    server.setDeadline(deadline);
    Reply reply = server.request(NbdProtocolConstants.OPT_HOST_REPORT, encodeString(export));
    if (reply.type() != NbdProtocolConstants.REP_HOST_REPORT) {
      return "";
    }
    String report = UTF_8.decode(reply.data()).toString();
    return server.readReply(NbdProtocolConstants.OPT_HOST_REPORT).isAck() ? report : "";
  }

  /**
   * Asks the server whether it would find an export's disk again after a restart. Returns the
   * problem that the server reports, or empty if there is none.
   *
   * @param previous the result if the server does not have the export now
   */
  Optional<String> checkPath(String export, Optional<String> previous) throws IOException {
    Reply reply = server.request(NbdProtocolConstants.OPT_CHECK_PATH, encodeString(export));
    Optional<String> fault = Optional.empty();
    if (reply.type() == NbdProtocolConstants.REP_PATH_FAULT) {
      fault =
          Optional.of(CharMatcher.javaIsoControl().replaceFrom(UTF_8.decode(reply.data()), '?'));
      reply = server.readReply(NbdProtocolConstants.OPT_CHECK_PATH);
    }
    if (reply.type() == NbdProtocolConstants.REP_ERR_UNSUP) {
      throw unsupported("the server does not check its path");
    }
    return reply.isAck() ? fault : previous;
  }

  /** Queries the current properties of the export, and disconnects. */
  NegotiatedExport describe() throws IOException {
    NegotiatedExport export =
        requestExport(NbdProtocolConstants.OPT_INFO, false, OptionalInt.empty());
    server.abort();
    return export;
  }

  /** Queries the current properties of the export. May be called repeatedly. */
  NegotiatedExport pollExport(Deadline deadline) throws IOException {
    server.setDeadline(deadline);
    return requestExport(NbdProtocolConstants.OPT_INFO, false, OptionalInt.empty());
  }

  /**
   * Asks the server to read a sector of the export, which servers of earlier releases do not do.
   *
   * @throws DeviceException if the read fails
   */
  void testRead(Deadline deadline) throws IOException {
    server.setDeadline(deadline);
    Reply reply = server.request(NbdProtocolConstants.OPT_TEST_READ, encodeString(uri.export()));
    if (reply.type() != NbdProtocolConstants.REP_ERR_UNSUP && !reply.isAck()) {
      throw reply.toException(IoFailure.GONE, "the server cannot read the export");
    }
  }

  static byte[] encodeString(String string) {
    byte[] text = string.getBytes(UTF_8);
    return ByteBuffer.allocate(4 + text.length).putInt(text.length).put(text).array();
  }

  /**
   * Instructs a server to fence nodes, and disconnects.
   *
   * @param expected the storage ID that the server must report, which proves that the client has
   *     reached the right server
   * @throws IOException if the server has not fenced the nodes, or the outcome is unknown
   */
  void fence(NodeIdentity node, List<NodeIdentity> victims, Optional<UUID> expected)
      throws IOException {
    Optional<UUID> found = identify(node);
    if (found.isEmpty()) {
      throw unsupported("the server no longer identifies its clients");
    }
    if (!found.equals(expected)) {
      throw new DeviceException(IoFailure.OTHER, "the server now exports different storage");
    }
    fence(victims);
    server.abort();
  }

  /**
   * Asks the server to terminate the session of a node that has lost its connection, and then
   * disconnects.
   *
   * @throws IOException unless the server that held the session confirms the termination
   */
  void terminateSession(NodeIdentity node, LostSession lost) throws IOException {
    if (!identify(node).equals(Optional.of(lost.storage()))) {
      throw new DeviceException(
          IoFailure.OTHER, "the previous session was with a different server");
    }
    Reply reply =
        server.request(
            NbdProtocolConstants.OPT_CUT, new SessionId(lost.device(), lost.number()).toBytes());
    if (!reply.isAck()) {
      throw new DeviceException(
          IoFailure.OTHER,
          "the server did not terminate the previous session" + reply.messageSuffix());
    }
    server.abort();
  }

  /**
   * Identifies this client to the server and requests exclusive access to the disk. Only mirrorctl
   * disk servers support this handshake option.
   */
  private void claim(DiskClientIdentity.Standalone self) throws IOException {
    int accessMode = self.writes() ? (self.reconnecting() ? 2 : 1) : 0;
    identified =
        server
            .request(
                NbdProtocolConstants.OPT_CLAIM, encodeClient(self.id(), accessMode, self.name()))
            .isAck();
  }

  /** Identifies this client to the server and requests an attachment to the array. */
  private void attach(DiskClientIdentity.Attached self) throws IOException {
    byte[] client = encodeClient(self.id(), self.reconnecting() ? 2 : 1, self.name());
    if (self.shared().isPresent()) {
      attachShared(client, self.shared().get());
    } else {
      attachExclusively(client, self);
    }
    identified = true;
    if (self.otherNodes().isPresent()) {
      // Nodes of earlier releases do not support this option.
      var _ =
          server.request(
              NbdProtocolConstants.OPT_OTHER_NODES, encodeStrings(self.otherNodes().get()));
    }
  }

  private void attachExclusively(byte[] client, DiskClientIdentity.Attached self)
      throws IOException {
    Reply reply = server.request(NbdProtocolConstants.OPT_ATTACH, client);
    if (!reply.isAck()) {
      throw unsupported(
          "the server is not a node of this release, so it cannot keep other hosts from"
              + " using the array"
              + reply.messageSuffix());
    }
    if (new ExclusiveClientAttachLock.Client(self.id(), self.name()).usesFailover()
        && !server.request(NbdProtocolConstants.OPT_FAILOVER).isAck()) {
      throw unsupported(NbdProtocolConstants.NO_FAILOVER_SUPPORT);
    }
  }

  private void attachShared(byte[] client, SharedAccess access) throws IOException {
    ByteBuffer data = ByteBuffer.allocate(client.length + Integer.BYTES);
    data.put(client).putInt(Math.toIntExact(access.ioTimeout().toMillis()));
    Reply reply = server.request(NbdProtocolConstants.OPT_ATTACH_SHARED, data.array());
    if (reply.type() == NbdProtocolConstants.REP_ERR_UNSUP) {
      throw unsupported(SharingClient.NO_SUPPORT);
    }
    if (!reply.isAck()) {
      throw refusalException(reply);
    }
  }

  private static byte[] encodeStrings(List<String> strings) {
    List<byte[]> texts = strings.stream().map(text -> text.getBytes(UTF_8)).toList();
    ByteBuffer data =
        ByteBuffer.allocate(4 + texts.stream().mapToInt(text -> 4 + text.length).sum());
    data.putInt(texts.size());
    texts.forEach(text -> data.putInt(text.length).put(text));
    return data.array();
  }

  /**
   * Reports whether this client still needs the disk, and returns whether the server has announced
   * that it will shut down. May be called repeatedly.
   */
  boolean pollShutdown(Vote vote, Deadline deadline) throws IOException {
    server.setDeadline(deadline);
    Reply reply =
        server.request(NbdProtocolConstants.OPT_POLL_SHUTDOWN, ShutdownVoteCodec.encode(vote));
    if (reply.type() != NbdProtocolConstants.REP_ERR_SHUTDOWN && !reply.isAck()) {
      throw unsupported("the server does not announce shutdowns");
    }
    return reply.isError();
  }

  private static byte[] encodeClient(UUID id, int accessMode, String name) {
    byte[] text = name.getBytes(UTF_8);
    return ByteBuffer.allocate(2 * Long.BYTES + 2 * Integer.BYTES + text.length)
        .putLong(id.getMostSignificantBits())
        .putLong(id.getLeastSignificantBits())
        .putInt(accessMode)
        .putInt(text.length)
        .put(text)
        .array();
  }

  /**
   * Sends this node's identity to the server. Returns the server's storage ID, or empty if the
   * server does not track client identities.
   */
  private Optional<UUID> identify(NodeIdentity node) throws IOException {
    Reply reply = server.request(NbdProtocolConstants.OPT_IDENTIFY, encodeNodes(List.of(node)));

    if (reply.type() == NbdProtocolConstants.REP_ERR_POLICY) {
      throw new NodeRefusedException("the server does not serve " + node + reply.messageSuffix())
          .selfExplanatory();
    }
    if (reply.type() == NbdProtocolConstants.REP_ERR_PLATFORM) {
      throw reply.toException(IoFailure.GONE, "the server cannot serve %s yet".formatted(node));
    }
    if (reply.isError()) {
      return Optional.empty();
    }
    if (reply.type() != NbdProtocolConstants.REP_STORAGE
        || reply.data().remaining() != 2 * Long.BYTES) {
      throw new ProtocolViolation("received an invalid reply to the client's identification");
    }
    ByteBuffer id = reply.data();
    server.readReply(NbdProtocolConstants.OPT_IDENTIFY).requireAck();
    return Optional.of(new UUID(id.getLong(), id.getLong()));
  }

  /**
   * Signals that a disk server will never serve this incarnation, normally because it is fenced.
   */
  static final class NodeRefusedException extends DeviceException {
    private static final long serialVersionUID = 1L;

    NodeRefusedException(String message) {
      super(IoFailure.GONE, message);
    }
  }

  private void fence(List<NodeIdentity> victims) throws IOException {
    Reply reply = server.request(NbdProtocolConstants.OPT_FENCE, encodeNodes(victims));
    if (!reply.isAck()) {
      throw reply.toException(
          reply.type() == NbdProtocolConstants.REP_ERR_POLICY ? IoFailure.BUSY : IoFailure.OTHER,
          "the server has not fenced "
              + (victims.size() == 1 ? victims.getFirst() : victims.size() + " nodes"));
    }
  }

  private static byte[] encodeNodes(List<NodeIdentity> nodes) {
    ByteBuffer data = ByteBuffer.allocate(nodes.size() * NodeIdentity.BYTES);
    nodes.forEach(node -> node.writeTo(data));
    return data.array();
  }

  /**
   * Returns the path of the server's local socket, if the server offers one to this client.
   *
   * @param ownPort the TCP port of this end of the connection
   */
  Optional<Path> localSocket(int ownPort) throws IOException {
    int option = NbdProtocolConstants.OPT_LOCAL_SOCKET;
    Reply reply = requestFirst(option, Shorts.toByteArray((short) ownPort));
    if (reply.type() != NbdProtocolConstants.REP_LOCAL_SOCKET) {
      return Optional.empty();
    }
    server.readReply(option).requireAck();
    return decodePath(reply.data());
  }

  /** Returns the file that the server has named for the export that it has granted, if any. */
  Optional<LocalFile> localFile() {
    return localFile;
  }

  private Optional<LocalFile> decodeLocalFile(ByteBuffer info) throws ProtocolViolation {
    if (info.remaining() < 2 * Long.BYTES) {
      throw new ProtocolViolation("received export information with an invalid length");
    }
    long fileSystem = info.getLong();
    long inode = info.getLong();
    return decodePath(info)
        .filter(path -> String.valueOf(path.getFileName()).equals(uri.export()))
        .map(path -> new LocalFile(path, fileSystem, inode));
  }

  private static Optional<Path> decodePath(ByteBuffer text) {
    try {
      return Optional.of(Path.of(UTF_8.decode(text).toString())).filter(Path::isAbsolute);
    } catch (InvalidPathException e) {
      return Optional.empty();
    }
  }

  private boolean negotiateStructuredReplies() throws IOException {
    return requestFirst(NbdProtocolConstants.OPT_STRUCTURED_REPLY).isAck();
  }

  /** Sends an option that may be the first after the start of TLS, and returns the first reply. */
  private Reply requestFirst(int option, byte... data) throws IOException {
    try {
      return server.request(option, data);
    } catch (EOFException | SocketException | SSLException e) {
      if (!uri.tls()) {
        throw e;
      }
      // The server verifies a client certificate only after the client considers the TLS handshake
      // complete.
      throw new DeviceException(
              IoFailure.GONE,
              "the server closed the connection after the start of TLS; it may "
                  + (tls.certificate().isPresent()
                      ? "not accept this client's certificate; present one signed by an"
                          + " authority that the server trusts"
                      : "require a client certificate; provide one with --disk-tls-cert and"
                          + " --disk-tls-key"),
              e)
          .selfExplanatory();
    }
  }

  private OptionalInt negotiateAllocationContext() throws IOException {
    byte[] export = uri.export().getBytes(UTF_8);
    byte[] context = NbdProtocolConstants.CONTEXT_BASE_ALLOCATION.getBytes(UTF_8);
    ByteBuffer request = ByteBuffer.allocate(4 + export.length + 4 + 4 + context.length);
    request.putInt(export.length).put(export).putInt(1).putInt(context.length).put(context);
    server.sendOption(NbdProtocolConstants.OPT_SET_META_CONTEXT, request.array());
    OptionalInt id = OptionalInt.empty();
    for (int replies = 0; replies < MAX_REPLIES; replies++) {
      Reply reply = server.readReply(NbdProtocolConstants.OPT_SET_META_CONTEXT);
      if (reply.isError()) {
        // If the error concerns the export, the request for the export will report it more clearly.
        return OptionalInt.empty();
      }
      if (reply.type() != NbdProtocolConstants.REP_META_CONTEXT) {
        reply.requireAck();
        return id;
      }
      if (reply.data().remaining() < 4 || id.isPresent()) {
        throw new ProtocolViolation("received an invalid reply to the metadata context request");
      }
      id = OptionalInt.of(reply.data().getInt());
      String name = UTF_8.decode(reply.data()).toString();
      if (!name.equals(NbdProtocolConstants.CONTEXT_BASE_ALLOCATION)) {
        throw new ProtocolViolation(
            "received a metadata context that was not requested: " + printable(name));
      }
    }
    throw tooManyReplies();
  }

  /**
   * Requests the export.
   *
   * @param option {@code OPT_GO}, or {@code OPT_INFO} to query only the export's properties
   */
  private NegotiatedExport requestExport(int option, boolean structured, OptionalInt context)
      throws IOException {
    byte[] export = uri.export().getBytes(UTF_8);
    boolean wantsFile = storageId.isPresent() && socket.hasServerOfSameUser();
    int types = wantsFile ? 3 : 2;
    ByteBuffer request = ByteBuffer.allocate(4 + export.length + 2 + 2 * types);
    request.putInt(export.length).put(export);
    request
        .putShort((short) types)
        .putShort((short) NbdProtocolConstants.INFO_BLOCK_SIZE)
        .putShort((short) NbdProtocolConstants.INFO_DESCRIPTION);
    if (wantsFile) {
      request.putShort((short) NbdProtocolConstants.INFO_LOCAL_FILE);
    }
    server.sendOption(option, request.array());
    Optional<ByteBuffer> sizeAndFlags = Optional.empty();
    BlockSizes sizes = NegotiatedExport.DEFAULT_SIZES;
    String description = "";
    for (int replies = 0; replies < MAX_REPLIES; replies++) {
      Reply reply = server.readReply(option);
      if (reply.type() == NbdProtocolConstants.REP_ERR_UNSUP
          && option == NbdProtocolConstants.OPT_GO
          && sizeAndFlags.isEmpty()) {
        return export(
            server.exportName(uri.export()),
            NegotiatedExport.DEFAULT_SIZES,
            structured,
            context,
            "");
      }
      if (reply.isError()) {
        throw refusalException(reply);
      }
      if (reply.type() != NbdProtocolConstants.REP_INFO) {
        reply.requireAck();
        if (sizeAndFlags.isEmpty()) {
          throw new ProtocolViolation("the export was granted without stating its size");
        }
        return export(sizeAndFlags.get(), sizes, structured, context, description);
      }
      ByteBuffer info = reply.data();
      int type = info.remaining() < 2 ? -1 : info.getShort() & 0xffff;
      int expected =
          switch (type) {
            case NbdProtocolConstants.INFO_EXPORT -> 10;
            case NbdProtocolConstants.INFO_BLOCK_SIZE -> 12;
            case -1 -> -1;
            default -> info.remaining();
          };
      if (info.remaining() != expected) {
        throw new ProtocolViolation("received export information with an invalid length");
      }
      switch (type) {
        case NbdProtocolConstants.INFO_EXPORT -> sizeAndFlags = Optional.of(info);
        case NbdProtocolConstants.INFO_BLOCK_SIZE ->
            sizes = NegotiatedExport.sizesFor(info.getInt(), info.getInt(), info.getInt());
        case NbdProtocolConstants.INFO_DESCRIPTION -> description = UTF_8.decode(info).toString();
        case NbdProtocolConstants.INFO_LOCAL_FILE ->
            localFile = wantsFile ? decodeLocalFile(info) : Optional.empty();
        default -> {}
      }
    }
    throw tooManyReplies();
  }

  private NegotiatedExport export(
      ByteBuffer sizeAndFlags,
      BlockSizes sizes,
      boolean structured,
      OptionalInt context,
      String description) {
    long size = sizeAndFlags.getLong();
    int flags = sizeAndFlags.getShort() & 0xffff;
    int validFlags = (flags & NbdProtocolConstants.FLAG_HAS_FLAGS) == 0 ? 0 : flags;
    return new NegotiatedExport(
        size, validFlags, sizes, structured, context, description, storageId, endsSessions);
  }

  private IOException refusalException(Reply reply) {
    String export = "export \"" + uri.export() + "\"";
    return switch (reply.type()) {
      case NbdProtocolConstants.REP_ERR_UNKNOWN ->
          reply.messageSuffix().contains(FileOpeningException.REASON)
              ? new FileOpeningException(uri.toString())
              : reply.toException(IoFailure.GONE, "the server has no " + export);

      case NbdProtocolConstants.REP_ERR_POLICY ->
          reply.toException(
              identified ? IoFailure.BUSY : IoFailure.READ_ONLY,
              "the server denies access to " + export);
      case NbdProtocolConstants.REP_ERR_SHUTDOWN ->
          reply.toException(IoFailure.GONE, "the server is shutting down");
      default ->
          new DeviceException(
              IoFailure.OTHER,
              "the server refuses %s with error %d%s"
                  .formatted(
                      export,
                      reply.type() & ~NbdProtocolConstants.REP_FLAG_ERROR,
                      reply.messageSuffix()));
    };
  }

  private static ProtocolViolation tooManyReplies() {
    return new ProtocolViolation("received more than " + MAX_REPLIES + " replies to one option");
  }
}
