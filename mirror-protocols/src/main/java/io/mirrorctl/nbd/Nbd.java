package io.mirrorctl.nbd;

/**
 * The numbers of the NBD protocol, under the protocol's own names (without the prefix {@code
 * NBD_}).
 *
 * <p>Source: doc/proto.md of the NBD reference implementation, for extended headers in its branch
 * extension-ext-header. All integers on the wire are big-endian; lengths and offsets are bytes.
 */
public final class Nbd {
  private Nbd() {}

  /** The port IANA registered for NBD. */
  public static final int PORT = 10809;

  /** No string on the wire (export name, context name, error text) is longer than this. */
  public static final int MAX_STRING = 4096;

  /** Request payload every server takes and every client may send, unless sizes were negotiated. */
  public static final int DEFAULT_MAX_PAYLOAD = 32 << 20;

  // ---- magic numbers -----------------------------------------------------------------------

  /** First word from a server: "NBDMAGIC". */
  public static final long INIT_MAGIC = 0x4e42444d41474943L;

  /** Second word from a newstyle server, and the start of each option: "IHAVEOPT". */
  public static final long OPTION_MAGIC = 0x49484156454F5054L;

  /** Second word from an oldstyle server. */
  public static final long OLDSTYLE_MAGIC = 0x00420281861253L;

  public static final long OPTION_REPLY_MAGIC = 0x0003e889045565a9L;
  public static final int REQUEST_MAGIC = 0x25609513;
  public static final int EXTENDED_REQUEST_MAGIC = 0x21e41c71;
  public static final int SIMPLE_REPLY_MAGIC = 0x67446698;
  public static final int STRUCTURED_REPLY_MAGIC = 0x668e33ef;
  public static final int EXTENDED_REPLY_MAGIC = 0x6e8a278c;

  // ---- sizes of fixed parts ----------------------------------------------------------------

  /** magic 8, option 4, length 4. */
  public static final int OPTION_HEADER_BYTES = 16;

  /** magic 8, option 4, type 4, length 4. */
  public static final int OPTION_REPLY_HEADER_BYTES = 20;

  /** magic 4, flags 2, type 2, cookie 8, offset 8, length 4. */
  public static final int REQUEST_BYTES = 28;

  /** The same with a length of 8. */
  public static final int EXTENDED_REQUEST_BYTES = 32;

  /** magic 4, error 4, cookie 8. */
  public static final int SIMPLE_REPLY_BYTES = 16;

  /** magic 4, flags 2, type 2, cookie 8, length 4. */
  public static final int STRUCTURED_REPLY_BYTES = 20;

  /** magic 4, flags 2, type 2, cookie 8, offset 8, length 8. */
  public static final int EXTENDED_REPLY_BYTES = 32;

  /** The reserved zeroes after the answer to {@link #OPT_EXPORT_NAME} without NO_ZEROES. */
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
   * Ours, above all that are assigned: the client's identity. The data is a {@link NodeIdentity}; a
   * server that knows it answers {@link #REP_STORAGE} and an acknowledgement.
   */
  public static final int OPT_IDENTIFY = 0x4d52_0001;

  /**
   * Ours: refuse these {@link NodeIdentity nodes} from now on. Only after {@link #OPT_IDENTIFY}.
   */
  public static final int OPT_FENCE = 0x4d52_0002;

  /**
   * Ours: what a client wants that is no node of a cluster. The data is a {@link
   * DiskClient.Single}: 16 bytes that only this client has; in 32 bits 0 if it only reads, 1 if it
   * will write, 2 if it will and has been connected before; and a string, its name.
   */
  public static final int OPT_CLAIM = 0x4d52_0003;

  /**
   * Ours: a client wants an array of a node as no other does that asks for it in this way. The data
   * is that of {@link #OPT_CLAIM}; it always writes.
   */
  public static final int OPT_ATTACH = 0x4d52_0004;

  /**
   * Ours: a connection belongs to this {@link SessionId session} of its client's device, and the
   * earlier ones are over. Only after {@link #OPT_IDENTIFY} or {@link #OPT_CLAIM}.
   */
  public static final int OPT_SESSION = 0x4d52_0005;

  /**
   * Ours: end this {@link SessionId session} of a node of the same cluster, and the earlier ones of
   * its device. Acknowledged when their last request has returned from the disk. Only after {@link
   * #OPT_IDENTIFY}.
   */
  public static final int OPT_CUT = 0x4d52_0006;

  /**
   * A private option that asks whether an export would survive a restart of its server. The data is
   * the length of the export's name and the name. The server sends {@link #REP_PATH_FAULT} if it
   * would not, and then an acknowledgement.
   */
  public static final int OPT_CHECK_PATH = 0x4d52_0007;

  /**
   * A private option that polls a disk server for a planned shutdown. The data is the client's vote
   * in 32 bits, as defined by {@link ShutdownVotes}. The server replies with {@link
   * #REP_ERR_SHUTDOWN} as soon as it wants to exit, and otherwise with an acknowledgement after two
   * seconds.
   */
  public static final int OPT_POLL_SHUTDOWN = 0x4d52_0008;

  /**
   * A private option with the same data as {@link #OPT_CHECK_PATH}. A disk server sends {@link
   * #REP_HOST_REPORT} and an acknowledgement.
   */
  public static final int OPT_HOST_REPORT = 0x4d52_0010;

  // ---- option replies ----------------------------------------------------------------------

  public static final int REP_ACK = 1;
  public static final int REP_SERVER = 2;
  public static final int REP_INFO = 3;
  public static final int REP_META_CONTEXT = 4;

  /** Ours: 16 bytes that are the same as long as nothing is lost that was written. */
  public static final int REP_STORAGE = 0x4d52_0001;

  /** A private reply to {@link #OPT_CHECK_PATH}: a human-readable explanation in UTF-8. */
  public static final int REP_PATH_FAULT = 0x4d52_0002;

  /** A private reply to {@link #OPT_HOST_REPORT}: the report in UTF-8. */
  public static final int REP_HOST_REPORT = 0x4d52_0010;

  /** Set in every reply type that is an error. */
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

  /** size 8, transmission flags 2. */
  public static final int INFO_EXPORT = 0;

  public static final int INFO_NAME = 1;
  public static final int INFO_DESCRIPTION = 2;

  /** minimum 4, preferred 4, maximum 4. */
  public static final int INFO_BLOCK_SIZE = 3;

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

  /** offset 8, data. */
  public static final int REPLY_TYPE_OFFSET_DATA = 1;

  /** offset 8, length of the hole 4. */
  public static final int REPLY_TYPE_OFFSET_HOLE = 2;

  /** context id 4, then pairs of length 4 and status flags 4. */
  public static final int REPLY_TYPE_BLOCK_STATUS = 5;

  /** context id 4, number of pairs 4, then pairs of length 8 and status flags 8. */
  public static final int REPLY_TYPE_BLOCK_STATUS_EXT = 6;

  /** Set in every chunk type that is an error. */
  public static final int REPLY_TYPE_FLAG_ERROR = 1 << 15;

  /** error 4, length of the text 2, text. */
  public static final int REPLY_TYPE_ERROR = REPLY_TYPE_FLAG_ERROR | 1;

  /** error 4, length of the text 2, text, offset 8. */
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
   * Ours: the cookie of {@link #CMD_DISC} from a host that has detached an array, and so does not
   * come back by another connection. In ASCII: MRDETACH.
   */
  public static final long DETACHES = 0x4d52_4445_5441_4348L;
}
