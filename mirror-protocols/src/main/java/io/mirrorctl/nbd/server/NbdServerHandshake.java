package io.mirrorctl.nbd.server;

import com.google.common.base.CharMatcher;
import io.mirrorctl.core.block.DiskServerShutdownListener.Vote;
import io.mirrorctl.core.block.LocalFile;
import io.mirrorctl.core.pool.FileOpeningException;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.DiskServerHealthSource;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.PoolProtocol;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.nbd.ShutdownVoteCodec;
import io.mirrorctl.nbd.server.HandshakeResult.HeaderFormat;
import io.mirrorctl.nbd.server.OptionDataReader.MalformedOptionException;
import io.mirrorctl.net.BlockingByteStream;
import io.mirrorctl.net.ConnectionInputBuffer;
import io.mirrorctl.net.ProtocolViolation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import org.jspecify.annotations.Nullable;

/**
 * The server side of the fixed newstyle handshake, up to the point at which the first request may
 * arrive.
 *
 * <p>Threading: confined to one thread. This class enforces no time limits; another thread closes
 * the socket when a limit expires.
 */
final class NbdServerHandshake {
  /** The ID of base:allocation, the only supported metadata context. */
  static final int CONTEXT_ID = 1;

  /**
   * The maximum size of an option's data, enough for two long names and a few queries. The server
   * discards the data of a larger option and replies with an error.
   */
  private static final int MAX_OPTION_BYTES = 32 << 10;

  /**
   * The maximum number of bytes that the server discards to skip an oversized option. If an option
   * exceeds this limit, the server treats it as an attack or as invalid data and closes the
   * connection.
   */
  private static final int MAX_SKIPPED_BYTES = 1 << 20;

  /** The admission control that decides whether a client may enter the transmission phase. */
  interface AdmissionControl {
    /**
     * Admits the client to the transmission phase. This method can block.
     *
     * @return the reason for refusing the client, or null if it is admitted
     */
    @Nullable String admit(
        HandshakeResult negotiated, BlockingByteStream transport, ConnectionInputBuffer input)
        throws InterruptedException;

    /**
     * Returns whether the client has read-only access.
     *
     * @param opening true if the client is entering the transmission phase now; the call may block
     *     if this is true
     */
    boolean isReadOnlyFor(Export export, DiskClientIdentity client, boolean opening)
        throws InterruptedException;

    /**
     * Marks the start or end of a period in which the server waits for the client's next option.
     * The wait may be long, because a person may be typing the options interactively.
     *
     * @param pauseEnded true if the pause ends because the next option has begun to arrive
     */
    void resetDeadline(boolean pauseEnded);

    /** Gives a replica, whose link may be slow, the time of an established session. */
    void allowStall();

    /** Records that the client checks the paths of disks over this connection. */
    void onPathCheck();
  }

  private final NbdServerContext server;
  private final ServerTls tls;
  private final AdmissionControl admission;
  private final PeerAccess access;

  private BlockingByteStream transport;
  private ConnectionInputBuffer input;
  private boolean fixedNewstyle;
  private boolean padWithZeroes;
  private HeaderFormat headers = HeaderFormat.SIMPLE;

  /** The export name that the client sent when it selected the base:allocation context. */
  private Optional<String> allocationExportName = Optional.empty();

  private DiskClientIdentity client = new DiskClientIdentity.Unknown();
  private Optional<SessionId> session = Optional.empty();

  NbdServerHandshake(
      NbdServerContext server,
      ServerTls tls,
      AdmissionControl admission,
      PeerAccess access,
      BlockingByteStream transport,
      ConnectionInputBuffer input) {
    this.server = server;
    this.tls = tls;
    this.admission = admission;
    this.access = access;
    this.transport = transport;
    this.input = input;
  }

  /**
   * Negotiates until the transmission phase can begin.
   *
   * @return false if the client disconnected cleanly during the handshake
   * @throws ProtocolViolation if the peer does not speak NBD or must be rejected
   */
  boolean run() throws IOException, InterruptedException {
    access.checkAddress(transport.socket(), tls.needsCertificate());
    greet();
    while (true) {
      if (!input.await(1)) {
        return false;
      }
      admission.resetDeadline(true);
      input.require(NbdProtocolConstants.OPTION_HEADER_BYTES);
      ByteBuffer header = input.bytes();
      long magic = header.getLong();
      if (magic != NbdProtocolConstants.OPTION_MAGIC) {
        throw new ProtocolViolation("invalid option magic 0x%016x".formatted(magic));
      }
      int option = header.getInt();
      int length = header.getInt();
      if (length < 0 || length > MAX_SKIPPED_BYTES) {
        throw new ProtocolViolation(
            "option %d with %d bytes of data exceeds the size limit"
                .formatted(option, Integer.toUnsignedLong(length)));
      }
      if (!fixedNewstyle && option != NbdProtocolConstants.OPT_EXPORT_NAME) {
        throw new ProtocolViolation(
            "option " + option + " was sent without fixed newstyle negotiation");
      }
      Step step =
          option == NbdProtocolConstants.OPT_EXPORT_NAME
              ? handleExportName(length)
              : handleOption(option, length);
      if (step != Step.NEXT_OPTION) {
        return step == Step.TRANSMISSION;
      }
      admission.resetDeadline(false);
    }
  }

  private enum Step {
    NEXT_OPTION,
    TRANSMISSION,
    END
  }

  private void greet() throws IOException {
    ByteBuffer greeting = ByteBuffer.allocate(18);
    greeting
        .putLong(NbdProtocolConstants.INIT_MAGIC)
        .putLong(NbdProtocolConstants.OPTION_MAGIC)
        .putShort(
            (short)
                (NbdProtocolConstants.FLAG_FIXED_NEWSTYLE | NbdProtocolConstants.FLAG_NO_ZEROES));
    transport.write(greeting.flip());
    input.require(Integer.BYTES);
    int flags = input.bytes().getInt();
    if ((flags
            & ~(NbdProtocolConstants.FLAG_C_FIXED_NEWSTYLE | NbdProtocolConstants.FLAG_C_NO_ZEROES))
        != 0) {
      throw new ProtocolViolation("unknown client flags 0x%08x".formatted(flags));
    }
    fixedNewstyle = (flags & NbdProtocolConstants.FLAG_C_FIXED_NEWSTYLE) != 0;
    padWithZeroes = (flags & NbdProtocolConstants.FLAG_C_NO_ZEROES) == 0;
  }

  private boolean mustEncrypt() {
    return tls.isRequired() && !transport.isTls();
  }

  /** Handles a handshake option for which the protocol allows an error reply. */
  private Step handleOption(int option, int length) throws IOException, InterruptedException {
    var replies = new NbdOptionReplyWriter(option);
    // One option carries the heartbeats for all arrays of a host, or the hashes of a replica.
    boolean mayBeLarge =
        option == NbdProtocolConstants.OPT_FAILOVER || option == NbdProtocolConstants.OPT_REPLICATE;
    if (length > MAX_OPTION_BYTES && (!mayBeLarge || access.isStranger())) {
      input.skip(length);
      replies.error(
          NbdProtocolConstants.REP_ERR_TOO_BIG,
          "%d bytes of option data exceed the limit".formatted(length));
      return sendReplies(replies);
    }
    if (option == NbdProtocolConstants.OPT_REPLICATE && !access.isStranger()) {
      admission.allowStall();
    }
    ByteBuffer bytes = ByteBuffer.allocate(length);
    input.readFully(bytes);
    var data = new OptionDataReader(bytes.flip());
    if (option == NbdProtocolConstants.OPT_ABORT) {
      sendReplies(replies.ack());
      return Step.END;
    }
    if (mustEncrypt() && option != NbdProtocolConstants.OPT_STARTTLS) {
      return sendReplies(
          replies.error(
              NbdProtocolConstants.REP_ERR_TLS_REQD, "this server accepts only TLS connections"));
    }
    Optional<String> refusal = access.refusal();
    if (refusal.isPresent()) {
      return refuse(option, refusal.get(), replies);
    }
    if (!access.allowsOption(option)) {
      return sendReplies(
          replies.error(
              NbdProtocolConstants.REP_ERR_UNSUP,
              "option %d is not available to outside clients".formatted(option)));
    }
    try {
      switch (option) {
        case NbdProtocolConstants.OPT_LIST -> handleList(data, replies);
        case NbdProtocolConstants.OPT_STARTTLS -> {
          return startTls(data, replies);
        }
        case NbdProtocolConstants.OPT_INFO, NbdProtocolConstants.OPT_GO -> {
          return handleInfoOrGo(option, data, replies);
        }
        case NbdProtocolConstants.OPT_STRUCTURED_REPLY -> {
          data.requireEnd();
          if (headers == HeaderFormat.EXTENDED) {
            replies.error(
                NbdProtocolConstants.REP_ERR_EXT_HEADER_REQD,
                "extended headers were already negotiated");
          } else {
            headers = HeaderFormat.STRUCTURED;
            replies.ack();
          }
        }
        case NbdProtocolConstants.OPT_EXTENDED_HEADERS -> {
          data.requireEnd();
          headers = HeaderFormat.EXTENDED;
          replies.ack();
        }
        case NbdProtocolConstants.OPT_LIST_META_CONTEXT -> handleMetaContext(false, data, replies);
        case NbdProtocolConstants.OPT_SET_META_CONTEXT -> {
          allocationExportName = Optional.empty();
          handleMetaContext(true, data, replies);
        }
        case NbdProtocolConstants.OPT_IDENTIFY,
            NbdProtocolConstants.OPT_FENCE,
            NbdProtocolConstants.OPT_CLAIM,
            NbdProtocolConstants.OPT_CUT ->
            handleDiskServerOption(option, data, replies);
        case NbdProtocolConstants.OPT_SESSION -> handleSession(data, replies);
        case NbdProtocolConstants.OPT_LOCAL_SOCKET ->
            LocalSocketOffer.handle(server, transport.socket(), data, replies);
        case NbdProtocolConstants.OPT_CHECK_PATH -> handleCheckPath(data, replies);
        case NbdProtocolConstants.OPT_HOST_REPORT -> handleHostReport(data, replies);
        case NbdProtocolConstants.OPT_NEVER_WRITTEN -> handleNeverWritten(data, replies);
        case NbdProtocolConstants.OPT_POLL_SHUTDOWN -> handlePollShutdown(data, replies);
        case NbdProtocolConstants.OPT_ATTACH -> handleAttach(false, data, replies);
        case NbdProtocolConstants.OPT_ATTACH_SHARED -> handleAttach(true, data, replies);
        case NbdProtocolConstants.OPT_SHARING_TERMS ->
            SharingOptions.handleTerms(server, access, data, replies);
        case NbdProtocolConstants.OPT_REVOKE ->
            SharingOptions.handleRevoke(server, access, data, replies);
        case NbdProtocolConstants.OPT_OTHER_NODES -> handleOtherNodes(data, replies);
        case NbdProtocolConstants.OPT_FAILOVER ->
            FailoverOption.handle(server, access, bytes, replies);
        case NbdProtocolConstants.OPT_REPLICATE -> {
          new ReplicateOption(transport, admission::allowStall)
              .handle(server, access, bytes.array());
          return Step.NEXT_OPTION;
        }
        case PoolProtocol.OPT_POOL ->
            PoolOption.handle(server, bytes, replies, this::keepPoolClientWaiting);
        case NbdProtocolConstants.OPT_TEST_READ ->
            ExportTestRead.handle(server, access, data, replies);
        case NbdProtocolConstants.OPT_PLAIN_CLIENTS -> tls.reportPlainClients(data, replies);
        case NbdProtocolConstants.OPT_TEST_PATH -> replies.padding().ack();
        default -> {
          replies.error(
              NbdProtocolConstants.REP_ERR_UNSUP, "option %d is not known".formatted(option));
        }
      }
      return sendReplies(replies);
    } catch (MalformedOptionException e) {
      return sendReplies(
          new NbdOptionReplyWriter(option)
              .error(NbdProtocolConstants.REP_ERR_INVALID, e.getMessage()));
    }
  }

  /**
   * Ends the handshake at an option whose error clients show to their user. The options of
   * mirrorctl get no reply, because its clients retry after a disconnect, but may take an error as
   * final.
   */
  private Step refuse(int option, String reason, NbdOptionReplyWriter replies) throws IOException {
    replies.error(NbdProtocolConstants.REP_ERR_POLICY, reason);
    switch (option) {
      case NbdProtocolConstants.OPT_STRUCTURED_REPLY,
          NbdProtocolConstants.OPT_EXTENDED_HEADERS,
          NbdProtocolConstants.OPT_SET_META_CONTEXT -> {
        return sendReplies(replies);
      }
      case NbdProtocolConstants.OPT_LIST,
          NbdProtocolConstants.OPT_INFO,
          NbdProtocolConstants.OPT_GO ->
          sendReplies(replies);
      default -> {}
    }
    throw new ProtocolViolation(reason);
  }

  private Step sendReplies(NbdOptionReplyWriter replies) throws IOException {
    transport.write(replies.toBytes());
    return Step.NEXT_OPTION;
  }

  private void keepPoolClientWaiting() throws IOException {
    admission.resetDeadline(true);
    var empty = new NbdOptionReplyWriter(PoolProtocol.OPT_POOL);
    empty.poolPart(new byte[0]);
    sendReplies(empty);
  }

  private void handleList(OptionDataReader data, NbdOptionReplyWriter replies)
      throws MalformedOptionException {
    data.requireEnd();
    access.all().forEach(replies::server);
    replies.ack();
  }

  private Step startTls(OptionDataReader data, NbdOptionReplyWriter replies)
      throws IOException, MalformedOptionException {
    data.requireEnd();
    if (transport.isTls()) {
      return sendReplies(
          replies.error(NbdProtocolConstants.REP_ERR_INVALID, "TLS is in use already"));
    }
    if (!tls.isOffered()) {
      return sendReplies(
          replies.error(NbdProtocolConstants.REP_ERR_POLICY, "this server does not offer TLS"));
    }
    if (input.buffered() > 0) {
      // The buffered data may come from a man in the middle, and must not be treated as protected
      // by TLS.
      throw new ProtocolViolation("plain text follows the request for TLS");
    }
    sendReplies(replies.ack());
    transport = tls.accept(transport.socket(), access);
    input = new ConnectionInputBuffer(transport, input.bytes());
    headers = HeaderFormat.SIMPLE;
    allocationExportName = Optional.empty();
    client = new DiskClientIdentity.Unknown();
    session = Optional.empty();
    return Step.NEXT_OPTION;
  }

  private Step handleInfoOrGo(int option, OptionDataReader data, NbdOptionReplyWriter replies)
      throws IOException, InterruptedException, MalformedOptionException {
    String name = data.string();
    int count = data.u16();
    Set<Integer> wanted = new HashSet<>();
    for (int i = 0; i < count; i++) {
      wanted.add(data.u16());
    }
    data.requireEnd();
    Optional<Export> found = access.find(name);
    if (found.isEmpty()) {
      return sendReplies(
          replies.error(
              NbdProtocolConstants.REP_ERR_UNKNOWN,
              access.isOpening(name)
                  ? FileOpeningException.REASON
                  : "no export \"%s\"".formatted(name)));
    }
    Export export = found.get();
    if (wanted.contains(NbdProtocolConstants.INFO_NAME)) {
      replies.textInfo(NbdProtocolConstants.INFO_NAME, export.name());
    }
    if (wanted.contains(NbdProtocolConstants.INFO_DESCRIPTION) && !export.description().isEmpty()) {
      replies.textInfo(NbdProtocolConstants.INFO_DESCRIPTION, export.description());
    }
    if (wanted.contains(NbdProtocolConstants.INFO_LOCAL_FILE)
        && client instanceof DiskClientIdentity.Member
        && transport.socket().peerPort() < 0
        && export.device() instanceof LocalFile.Source source) {
      source.localFile().ifPresent(replies::localFile);
    }
    // The block sizes are sent even if the client did not request them, because a client such as
    // nbd-client may have obtained the block size from another source.
    replies.blockSizes(export.advertisedSizes(server.config().maxRequestBytes()));
    HandshakeResult negotiated = resultFor(export, name, option == NbdProtocolConstants.OPT_GO);
    replies.exportInfo(export.device().sizeBytes(), negotiated.validator().flags());
    if (option == NbdProtocolConstants.OPT_INFO) {
      return sendReplies(replies.ack());
    }
    String refusal = admission.admit(negotiated, transport, input);
    if (refusal != null) {
      return sendReplies(
          new NbdOptionReplyWriter(option)
              .error(
                  NbdProtocolConstants.REP_ERR_POLICY, "%s: %s".formatted(export.name(), refusal)));
    }
    sendReplies(replies.ack());
    return Step.TRANSMISSION;
  }

  private Step handleExportName(int length) throws IOException, InterruptedException {
    if (length > NbdProtocolConstants.MAX_STRING) {
      throw new ProtocolViolation("an export name of %d bytes is too long".formatted(length));
    }
    ByteBuffer bytes = ByteBuffer.allocate(length);
    input.readFully(bytes);
    if (mustEncrypt()) {
      throw new ProtocolViolation(
          "the client selected an export without TLS, but this server requires TLS");
    }
    if (headers == HeaderFormat.EXTENDED) {
      throw new ProtocolViolation(
          "the client selected an export with EXPORT_NAME after extended headers were"
              + " negotiated");
    }
    String name;
    try {
      name = new OptionDataReader(bytes.flip()).string(length);
    } catch (MalformedOptionException e) {
      throw new ProtocolViolation("invalid export name: " + e.getMessage());
    }
    Export export =
        access
            .find(name)
            .orElseThrow(
                () -> new ProtocolViolation("no export \"%s\"".formatted(printable(name))));
    HandshakeResult negotiated = resultFor(export, name, true);
    String refusal = admission.admit(negotiated, transport, input);
    if (refusal != null) {
      throw new ProtocolViolation("%s: %s".formatted(export.name(), refusal));
    }
    ByteBuffer reply =
        ByteBuffer.allocate(10 + (padWithZeroes ? NbdProtocolConstants.EXPORT_NAME_PADDING : 0));
    reply.putLong(export.device().sizeBytes()).putShort((short) negotiated.validator().flags());
    transport.write(reply.clear());
    return Step.TRANSMISSION;
  }

  private HandshakeResult resultFor(Export export, String name, boolean opening)
      throws InterruptedException {
    boolean allocation = allocationExportName.equals(Optional.of(name));
    boolean readOnly = access.isReadOnly() || admission.isReadOnlyFor(export, client, opening);
    int flags = export.transmissionFlags(headers.supportsChunks(), readOnly);
    if (!readOnly && !mayOfferMultiConn()) {
      flags &= ~NbdProtocolConstants.FLAG_CAN_MULTI_CONN;
    }
    var validator =
        new RequestValidator(export.device(), flags, allocation, server.config().maxRequestBytes());
    return new HandshakeResult(export, validator, headers, client, session);
  }

  /**
   * Returns whether the server may offer multiple connections to a client with write access. A disk
   * server does not offer multiple connections to an anonymous client, because it cannot tell which
   * connections belong to that client.
   */
  private boolean mayOfferMultiConn() {
    return server.fences().isEmpty() || !(client instanceof DiskClientIdentity.Unknown);
  }

  private void handleMetaContext(
      boolean select, OptionDataReader data, NbdOptionReplyWriter replies)
      throws MalformedOptionException {
    String name = data.string();
    int count = data.u32();
    List<String> queries = new ArrayList<>();
    for (int i = 0; i < count; i++) {
      queries.add(data.string());
    }
    data.requireEnd();
    if (!headers.supportsChunks()) {
      throw new MalformedOptionException(
          "metadata contexts need structured replies; request those first");
    }
    if (access.find(name).isEmpty()) {
      replies.error(NbdProtocolConstants.REP_ERR_UNKNOWN, "no export \"%s\"".formatted(name));
      return;
    }
    boolean listAll = !select && (queries.isEmpty() || queries.contains("base:"));
    if (listAll || queries.contains(NbdProtocolConstants.CONTEXT_BASE_ALLOCATION)) {
      replies.context(select ? CONTEXT_ID : 0, NbdProtocolConstants.CONTEXT_BASE_ALLOCATION);
      if (select) {
        allocationExportName = Optional.of(name);
      }
    }
    replies.ack();
  }

  private void handleDiskServerOption(
      int option, OptionDataReader data, NbdOptionReplyWriter replies)
      throws InterruptedException, MalformedOptionException {
    if (server.fences().isEmpty()) {
      replies.error(NbdProtocolConstants.REP_ERR_UNSUP, "this is not a disk server");
      return;
    }
    DiskFencingEnforcer fences = server.fences().get();
    try {
      switch (option) {
        case NbdProtocolConstants.OPT_IDENTIFY -> {
          var identity = new DiskClientIdentity.Member(data.identity());
          data.requireEnd();
          checkSameIdentity(identity);
          fences.identify(identity.node());
          client = identity;
          replies.storageId(fences.storageId()).ack();
        }
        case NbdProtocolConstants.OPT_CLAIM -> {
          DiskClientIdentity.Standalone identity = data.singleClient();
          data.requireEnd();
          checkSameIdentity(identity);
          client = identity;
          replies.ack();
        }
        case NbdProtocolConstants.OPT_CUT -> {
          SessionId last = data.sessionId();
          data.requireEnd();
          fences.terminateSessions(requireNodeIdentity("a cut"), last);
          replies.ack();
        }
        default -> {
          List<NodeIdentity> victims = data.identities();
          fences.fence(requireNodeIdentity("a fence"), victims);
          replies.ack();
        }
      }
    } catch (DiskFencingEnforcer.RefusedException e) {
      replies.error(NbdProtocolConstants.REP_ERR_POLICY, e.getMessage());
    } catch (IOException e) {
      replies.error(NbdProtocolConstants.REP_ERR_PLATFORM, e.getMessage());
    }
  }

  private void handleSession(OptionDataReader data, NbdOptionReplyWriter replies)
      throws MalformedOptionException {
    SessionId next = data.sessionId();
    data.requireEnd();
    if (client instanceof DiskClientIdentity.Unknown) {
      throw new MalformedOptionException(
          "a session was requested by a client that has not identified itself");
    }
    session = Optional.of(next);
    replies.ack();
  }

  private void handleCheckPath(OptionDataReader data, NbdOptionReplyWriter replies)
      throws IOException, MalformedOptionException {
    String name = data.string();
    data.requireEnd();
    Optional<Export> export = access.find(name);
    if (export.isEmpty()) {
      replies.error(NbdProtocolConstants.REP_ERR_UNKNOWN, "no export \"%s\"".formatted(name));
      return;
    }
    admission.onPathCheck();
    export.get().device().checkPath().ifPresent(replies::pathFault);
    replies.ack();
  }

  private void handleHostReport(OptionDataReader data, NbdOptionReplyWriter replies)
      throws MalformedOptionException {
    String name = data.string();
    data.requireEnd();
    if (access.find(name).map(Export::device).orElse(null) instanceof DiskServerHealthSource disk) {
      replies.hostReport(disk.hostReport());
    }
    replies.ack();
  }

  private void handleNeverWritten(OptionDataReader data, NbdOptionReplyWriter replies)
      throws MalformedOptionException {
    String name = data.string();
    data.requireEnd();
    if (access.find(name).filter(Export::isNeverWritten).isPresent()) {
      replies.neverWritten();
    }
    replies.ack();
  }

  private void handleAttach(boolean shared, OptionDataReader data, NbdOptionReplyWriter replies)
      throws MalformedOptionException {
    if (server.fences().isPresent()) {
      replies.error(NbdProtocolConstants.REP_ERR_UNSUP, "this is a disk server, and has no arrays");
      return;
    }
    if (access.isReadOnly()) {
      // An attachment takes the array away from its previous host, even if it never writes.
      replies.error(NbdProtocolConstants.REP_ERR_POLICY, PeerAccess.READ_ONLY);
      return;
    }
    DiskClientIdentity.Attached identity = shared ? data.sharingClient() : data.attachedClient();
    data.requireEnd();
    checkSameIdentity(identity);
    client = identity;
    replies.ack();
  }

  private void handleOtherNodes(OptionDataReader data, NbdOptionReplyWriter replies)
      throws MalformedOptionException {
    if (!(client instanceof DiskClientIdentity.Attached attached)) {
      throw new MalformedOptionException("nodes were listed by a client that has not attached");
    }
    int count = data.u32();
    List<String> addresses = new ArrayList<>();
    for (int i = 0; i < count; i++) {
      addresses.add(data.string());
    }
    data.requireEnd();
    client = attached.withOtherNodes(addresses);
    replies.ack();
  }

  private void handlePollShutdown(OptionDataReader data, NbdOptionReplyWriter replies)
      throws InterruptedException, MalformedOptionException {
    Vote vote = ShutdownVoteCodec.decode(data.u32());
    data.requireEnd();
    if (server.fences().isEmpty()) {
      replies.error(NbdProtocolConstants.REP_ERR_UNSUP, "this is not a disk server");
    } else if (server.shutdownAnnouncer().poll(admission, vote)) {
      replies.error(NbdProtocolConstants.REP_ERR_SHUTDOWN, "the server is shutting down");
    } else {
      replies.ack();
    }
  }

  private void checkSameIdentity(DiskClientIdentity identity) throws MalformedOptionException {
    if (!(client instanceof DiskClientIdentity.Unknown) && !client.equals(identity)) {
      throw new MalformedOptionException(
          "the client identified itself as %s, but previously as %s".formatted(identity, client));
    }
  }

  /**
   * Returns the client's node identity, or throws if the client has not identified itself as a
   * node.
   *
   * @param request the name of the request that needs the identity, for the error message
   */
  private NodeIdentity requireNodeIdentity(String request) throws MalformedOptionException {
    if (!(client instanceof DiskClientIdentity.Member(NodeIdentity node))) {
      throw new MalformedOptionException(
          request + " was requested by a client that has not identified itself as a node");
    }
    return node;
  }

  /** Returns text from a client in a form that is safe to log. */
  private static String printable(String text) {
    return CharMatcher.javaIsoControl().replaceFrom(text, '?');
  }
}
