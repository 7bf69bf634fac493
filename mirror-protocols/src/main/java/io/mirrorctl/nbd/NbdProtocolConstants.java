package io.mirrorctl.nbd;

/**
 * The constants of the NBD protocol, under the protocol's own names (without the prefix {@code
 * NBD_}).
 *
 * <p>Source: doc/proto.md of the NBD reference implementation; extended headers are described in
 * its branch extension-ext-header. All integers on the wire are big-endian, and lengths and offsets
 * are in bytes.
 */
public final class NbdProtocolConstants {
  private NbdProtocolConstants() {}

  /** The port IANA registered for NBD. */
  public static final int PORT = 10809;

  /** The maximum length of a string on the wire (export name, context name or error text). */
  public static final int MAX_STRING = 4096;

  /**
   * The largest request payload that every server accepts and every client may send, unless block
   * sizes were negotiated.
   */
  public static final int DEFAULT_MAX_PAYLOAD = 32 << 20;

  // ---- magic numbers -----------------------------------------------------------------------

  /** The first magic number in a server's greeting: "NBDMAGIC" in ASCII. */
  public static final long INIT_MAGIC = 0x4e42444d41474943L;

  /**
   * The second magic number in a newstyle server's greeting: "IHAVEOPT" in ASCII. Each option also
   * starts with this number.
   */
  public static final long OPTION_MAGIC = 0x49484156454F5054L;

  /** The second magic number in the greeting of a server that uses oldstyle negotiation. */
  public static final long OLDSTYLE_MAGIC = 0x00420281861253L;

  public static final long OPTION_REPLY_MAGIC = 0x0003e889045565a9L;
  public static final int REQUEST_MAGIC = 0x25609513;
  public static final int EXTENDED_REQUEST_MAGIC = 0x21e41c71;
  public static final int SIMPLE_REPLY_MAGIC = 0x67446698;
  public static final int STRUCTURED_REPLY_MAGIC = 0x668e33ef;
  public static final int EXTENDED_REPLY_MAGIC = 0x6e8a278c;

  // ---- sizes of fixed parts ----------------------------------------------------------------

  /**
   * The size of an option header in bytes. The fields and their sizes are magic (8), option (4) and
   * length (4).
   */
  public static final int OPTION_HEADER_BYTES = 16;

  /**
   * The size of an option reply header in bytes. The fields and their sizes are magic (8), option
   * (4), type (4) and length (4).
   */
  public static final int OPTION_REPLY_HEADER_BYTES = 20;

  /**
   * The size of a request header in bytes. The fields and their sizes are magic (4), flags (2),
   * type (2), cookie (8), offset (8) and length (4).
   */
  public static final int REQUEST_BYTES = 28;

  /** The size of an extended request header, whose length field has 8 bytes instead of 4. */
  public static final int EXTENDED_REQUEST_BYTES = 32;

  /**
   * The size of a simple reply header in bytes. The fields and their sizes are magic (4), error (4)
   * and cookie (8).
   */
  public static final int SIMPLE_REPLY_BYTES = 16;

  /**
   * The size of a structured reply header in bytes. The fields and their sizes are magic (4), flags
   * (2), type (2), cookie (8) and length (4).
   */
  public static final int STRUCTURED_REPLY_BYTES = 20;

  /**
   * The size of an extended reply header in bytes. The fields and their sizes are magic (4), flags
   * (2), type (2), cookie (8), offset (8) and length (8).
   */
  public static final int EXTENDED_REPLY_BYTES = 32;

  /**
   * The number of reserved zero bytes that follow the reply to {@link #OPT_EXPORT_NAME} unless
   * NO_ZEROES was negotiated.
   */
  public static final int EXPORT_NAME_PADDING = 124;

  // ---- handshake flags (16 bits, server) and client flags (32 bits) ------------------------

  public static final int FLAG_FIXED_NEWSTYLE = 1;
  public static final int FLAG_NO_ZEROES = 1 << 1;
  public static final int FLAG_C_FIXED_NEWSTYLE = 1;
  public static final int FLAG_C_NO_ZEROES = 1 << 1;

  // ---- transmission flags (16 bits) --------------------------------------------------------

  public static final int FLAG_HAS_FLAGS = 1;
  public static final int FLAG_READ_ONLY = 1 << 1;
  public static final int FLAG_SEND_FLUSH = 1 << 2;
  public static final int FLAG_SEND_FUA = 1 << 3;
  public static final int FLAG_SEND_TRIM = 1 << 5;
  public static final int FLAG_SEND_WRITE_ZEROES = 1 << 6;
  public static final int FLAG_SEND_DF = 1 << 7;
  public static final int FLAG_CAN_MULTI_CONN = 1 << 8;
  public static final int FLAG_SEND_CACHE = 1 << 10;
  public static final int FLAG_SEND_FAST_ZERO = 1 << 11;

  // ---- options -----------------------------------------------------------------------------

  public static final int OPT_EXPORT_NAME = 1;
  public static final int OPT_ABORT = 2;
  public static final int OPT_LIST = 3;
  public static final int OPT_PEEK_EXPORT = 4;
  public static final int OPT_STARTTLS = 5;
  public static final int OPT_INFO = 6;
  public static final int OPT_GO = 7;
  public static final int OPT_STRUCTURED_REPLY = 8;
  public static final int OPT_LIST_META_CONTEXT = 9;
  public static final int OPT_SET_META_CONTEXT = 10;
  public static final int OPT_EXTENDED_HEADERS = 11;

  /**
   * A private option that states the client's identity. The option data is a {@link NodeIdentity}.
   * A server that supports the option replies with {@link #REP_STORAGE} and an acknowledgement.
   *
   * <p>All private options have higher numbers than the standard NBD options.
   */
  public static final int OPT_IDENTIFY = 0x4d52_0001;

  /**
   * A private option that makes the server reject the listed {@link NodeIdentity nodes} from now
   * on. Valid only after {@link #OPT_IDENTIFY}.
   */
  public static final int OPT_FENCE = 0x4d52_0002;

  /**
   * A private option that requests access for a client outside any cluster. The data is a {@link
   * DiskClientIdentity.Standalone}: a unique client ID of 16 bytes, a 32-bit access mode, and the
   * client's name as a string. The mode is 0 for a reader, 1 for a writer, and 2 for a writer that
   * has been connected before.
   */
  public static final int OPT_CLAIM = 0x4d52_0003;

  /**
   * A private option with which a client requests exclusive access to an array on a node. While one
   * client has this access, no other client can obtain it. The option data is the same as for
   * {@link #OPT_CLAIM}, and the client is always a writer.
   */
  public static final int OPT_ATTACH = 0x4d52_0004;

  /**
   * A private option that assigns this connection to a {@link SessionId session}. The server then
   * ends all earlier sessions of the same client device. Valid only after {@link #OPT_IDENTIFY} or
   * {@link #OPT_CLAIM}.
   */
  public static final int OPT_SESSION = 0x4d52_0005;

  /**
   * A private option that lets a node terminate a {@link SessionId session} belonging to any node
   * of its cluster. The server also terminates all earlier sessions that the same client device
   * opened. The server acknowledges the option once the disk has completed all requests of the
   * terminated sessions. The option is valid only after {@link #OPT_IDENTIFY}.
   */
  public static final int OPT_CUT = 0x4d52_0006;

  /**
   * A private option that asks whether the server would find an export's disk again after a
   * restart. The option's data is the length of the export's name, followed by the name. If the
   * server would not find the disk, it sends {@link #REP_PATH_FAULT} before its acknowledgement.
   */
  public static final int OPT_CHECK_PATH = 0x4d52_0007;

  /**
   * A private option with which a client asks whether a disk server plans to shut down. The
   * option's data is a 32-bit vote that says whether the client still needs the disk; see {@link
   * ShutdownVoteCodec}. The server replies with {@link #REP_ERR_SHUTDOWN} as soon as a shutdown is
   * planned. If no shutdown is planned, the server acknowledges the option after two seconds.
   */
  public static final int OPT_POLL_SHUTDOWN = 0x4d52_0008;

  /**
   * A private option that requests a report on a disk server's host. The data is the same as for
   * {@link #OPT_CHECK_PATH}. The disk server replies with {@link #REP_HOST_REPORT} and an
   * acknowledgement.
   */
  public static final int OPT_HOST_REPORT = 0x4d52_0010;

  /**
   * A private option that asks whether an export has never been written. The data is the same as
   * for {@link #OPT_CHECK_PATH}. The server sends {@link #REP_NEVER_WRITTEN} only if it has proof,
   * and then an acknowledgement.
   */
  public static final int OPT_NEVER_WRITTEN = 0x4d52_0011;

  /**
   * A private option that tests whether large packets pass in both directions. The data is padding.
   * The server sends {@link #PATH_TEST_BYTES} of padding in {@link #REP_PADDING} replies, and then
   * an acknowledgement.
   */
  public static final int OPT_TEST_PATH = 0x4d52_0020;

  /** The padding of {@link #OPT_TEST_PATH} in each direction, which exceeds a jumbo frame. */
  public static final int PATH_TEST_BYTES = 3 * MAX_STRING;

  /**
   * A private option that lists the other nodes to which an attached client can fail over. The data
   * is their number, followed by the length and the text of each address. Valid only after {@link
   * #OPT_ATTACH}.
   */
  public static final int OPT_OTHER_NODES = 0x4d52_0021;

  /**
   * A private option that makes a node read a random sector of an export, which shows that it
   * reaches the disks. The data is the same as for {@link #OPT_CHECK_PATH}. The node sends an
   * acknowledgement or an error, but no data.
   */
  public static final int OPT_TEST_READ = 0x4d52_0022;

  /**
   * A private option that reads or changes failover records. The data is a list of requests in
   * JSON. The node sends the replies in one or more {@link #REP_FAILOVER} parts, and then an
   * acknowledgement. Without data, the option only tests whether the node supports failover.
   */
  public static final int OPT_FAILOVER = 0x4d52_0030;

  /** The explanation of a server's {@link #REP_ERR_UNSUP} reply to {@link #OPT_FAILOVER}. */
  public static final String NO_FAILOVER_SUPPORT =
      "the server does not support failover, because it runs an earlier release or belongs to no"
          + " cluster";

  /**
   * A private option that asks a disk server for a Unix socket at which it needs no TLS. The data
   * is the client's 16-bit TCP port. The server sends {@link #REP_LOCAL_SOCKET} if it has such a
   * socket and the client has connected directly from the same host, and then an acknowledgement.
   */
  public static final int OPT_LOCAL_SOCKET = 0x4d52_0023;

  /**
   * A private option, without data, that asks which clients use an export without TLS. The server
   * sends {@link #REP_TLS_ONLY} if it requires TLS, one {@link #REP_PLAIN_CLIENT} for each such
   * client, and an acknowledgement.
   */
  public static final int OPT_PLAIN_CLIENTS = 0x4d52_0040;

  /**
   * A private option with which a host attaches an array together with other hosts. The data is
   * that of {@link #OPT_ATTACH}, followed by the {@link SharedAccess#ioTimeout} in milliseconds (32
   * bits).
   */
  public static final int OPT_ATTACH_SHARED = 0x4d52_0070;

  /**
   * A private option that asks whether an array can be shared. The data is the same as for {@link
   * #OPT_CHECK_PATH}. The node sends {@link #REP_SHARING} with the default I/O timeout in
   * milliseconds and the name of an unfenced member, if any, and then an acknowledgement.
   */
  public static final int OPT_SHARING_TERMS = 0x4d52_0071;

  /**
   * A private option that revokes a host's shared attachment. The data is the export's name and the
   * host's name, each preceded by its length. The node sends {@link #REP_SHARING} with the {@link
   * SharedAttachLock.Revocation} and one line for each remaining host, and then an acknowledgement.
   */
  public static final int OPT_REVOKE = 0x4d52_0072;

  /** Carries one request of a replica; see docs/protocols/replicas.md. */
  public static final int OPT_REPLICATE = 0x4d52_0080;

  // ---- option replies ----------------------------------------------------------------------

  public static final int REP_ACK = 1;
  public static final int REP_SERVER = 2;
  public static final int REP_INFO = 3;
  public static final int REP_META_CONTEXT = 4;

  /**
   * A private reply that contains the server's 16-byte storage ID. The storage ID stays the same
   * unless written data is lost.
   */
  public static final int REP_STORAGE = 0x4d52_0001;

  /** A private reply to {@link #OPT_CHECK_PATH}: a human-readable explanation in UTF-8. */
  public static final int REP_PATH_FAULT = 0x4d52_0002;

  /** A private reply to {@link #OPT_HOST_REPORT}: the report in UTF-8. */
  public static final int REP_HOST_REPORT = 0x4d52_0010;

  /** A private reply to {@link #OPT_NEVER_WRITTEN}, without data. */
  public static final int REP_NEVER_WRITTEN = 0x4d52_0011;

  /** A private reply to {@link #OPT_TEST_PATH}, whose data has no meaning. */
  public static final int REP_PADDING = 0x4d52_0020;

  /** A private reply to {@link #OPT_FAILOVER}: the next part of the JSON text. */
  public static final int REP_FAILOVER = 0x4d52_0030;

  /** A private reply to {@link #OPT_LOCAL_SOCKET}: the socket's absolute path in UTF-8. */
  public static final int REP_LOCAL_SOCKET = 0x4d52_0023;

  /** A private reply to {@link #OPT_PLAIN_CLIENTS}: a description of a client in UTF-8. */
  public static final int REP_PLAIN_CLIENT = 0x4d52_0040;

  /** A private reply to {@link #OPT_PLAIN_CLIENTS}, without data. */
  public static final int REP_TLS_ONLY = 0x4d52_0041;

  /**
   * A private reply to {@link #OPT_SHARING_TERMS} and {@link #OPT_REVOKE}: a 32-bit number and a
   * text in UTF-8.
   */
  public static final int REP_SHARING = 0x4d52_0070;

  /** A batch for a replica. An empty one shows that the server is still working. */
  public static final int REP_BATCH = 0x4d52_0080;

  /** The result of a replica's request, which is the last reply. */
  public static final int REP_RESULT = 0x4d52_0081;

  /** The bit that is set in the type of every error reply to an option. */
  public static final int REP_FLAG_ERROR = 1 << 31;

  public static final int REP_ERR_UNSUP = REP_FLAG_ERROR | 1;
  public static final int REP_ERR_POLICY = REP_FLAG_ERROR | 2;
  public static final int REP_ERR_INVALID = REP_FLAG_ERROR | 3;
  public static final int REP_ERR_PLATFORM = REP_FLAG_ERROR | 4;
  public static final int REP_ERR_TLS_REQD = REP_FLAG_ERROR | 5;
  public static final int REP_ERR_UNKNOWN = REP_FLAG_ERROR | 6;
  public static final int REP_ERR_SHUTDOWN = REP_FLAG_ERROR | 7;
  public static final int REP_ERR_BLOCK_SIZE_REQD = REP_FLAG_ERROR | 8;
  public static final int REP_ERR_TOO_BIG = REP_FLAG_ERROR | 9;
  public static final int REP_ERR_EXT_HEADER_REQD = REP_FLAG_ERROR | 10;

  // ---- information types of OPT_INFO and OPT_GO --------------------------------------------

  /**
   * An information reply that contains the export's size (8 bytes) and transmission flags (2
   * bytes).
   */
  public static final int INFO_EXPORT = 0;

  public static final int INFO_NAME = 1;
  public static final int INFO_DESCRIPTION = 2;

  /**
   * An information reply that contains the minimum, preferred and maximum block sizes (4 bytes
   * each).
   */
  public static final int INFO_BLOCK_SIZE = 3;

  /**
   * A private information reply that tells a node on a Unix socket which file a pool exports: the
   * device number and the inode (8 bytes each), and the absolute path in UTF-8.
   */
  public static final int INFO_LOCAL_FILE = 0x4d52;

  // ---- metadata contexts -------------------------------------------------------------------

  public static final String CONTEXT_BASE_ALLOCATION = "base:allocation";
  public static final int STATE_HOLE = 1;
  public static final int STATE_ZERO = 1 << 1;

  // ---- commands ----------------------------------------------------------------------------

  public static final int CMD_READ = 0;
  public static final int CMD_WRITE = 1;
  public static final int CMD_DISC = 2;
  public static final int CMD_FLUSH = 3;
  public static final int CMD_TRIM = 4;
  public static final int CMD_CACHE = 5;
  public static final int CMD_WRITE_ZEROES = 6;
  public static final int CMD_BLOCK_STATUS = 7;

  // ---- command flags (16 bits) -------------------------------------------------------------

  public static final int CMD_FLAG_FUA = 1;
  public static final int CMD_FLAG_NO_HOLE = 1 << 1;
  public static final int CMD_FLAG_DF = 1 << 2;
  public static final int CMD_FLAG_REQ_ONE = 1 << 3;
  public static final int CMD_FLAG_FAST_ZERO = 1 << 4;
  public static final int CMD_FLAG_PAYLOAD_LEN = 1 << 5;

  // ---- structured replies ------------------------------------------------------------------

  public static final int REPLY_FLAG_DONE = 1;

  public static final int REPLY_TYPE_NONE = 0;

  /** A data chunk: the offset (8 bytes), followed by the data. */
  public static final int REPLY_TYPE_OFFSET_DATA = 1;

  /** A hole chunk: the offset (8 bytes) and the length of the hole (4 bytes). */
  public static final int REPLY_TYPE_OFFSET_HOLE = 2;

  /**
   * A block status chunk: the context ID (4 bytes), followed by pairs of length and status flags (4
   * bytes each).
   */
  public static final int REPLY_TYPE_BLOCK_STATUS = 5;

  /**
   * An extended block status chunk: the context ID and the number of pairs (4 bytes each), followed
   * by pairs of length and status flags (8 bytes each).
   */
  public static final int REPLY_TYPE_BLOCK_STATUS_EXT = 6;

  /** The bit that is set in the type of every error chunk. */
  public static final int REPLY_TYPE_FLAG_ERROR = 1 << 15;

  /**
   * An error chunk: the error number (4 bytes), the length of the message (2 bytes) and the
   * message.
   */
  public static final int REPLY_TYPE_ERROR = REPLY_TYPE_FLAG_ERROR | 1;

  /**
   * An error chunk with an offset: the fields of {@link #REPLY_TYPE_ERROR}, followed by the offset
   * (8 bytes).
   */
  public static final int REPLY_TYPE_ERROR_OFFSET = REPLY_TYPE_FLAG_ERROR | 2;

  // ---- error numbers -----------------------------------------------------------------------

  public static final int EPERM = 1;
  public static final int EIO = 5;
  public static final int ENOMEM = 12;
  public static final int EINVAL = 22;
  public static final int ENOSPC = 28;
  public static final int EOVERFLOW = 75;
  public static final int ENOTSUP = 95;
  public static final int ESHUTDOWN = 108;

  /**
   * A private cookie value. A {@link #CMD_DISC} request with this cookie indicates that the host
   * has detached the array and will not reconnect. The value spells MRDETACH in ASCII.
   */
  public static final long DETACH_COOKIE = 0x4d52_4445_5441_4348L;
}
