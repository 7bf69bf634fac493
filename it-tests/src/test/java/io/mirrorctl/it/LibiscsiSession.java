package io.mirrorctl.it;

import static java.lang.foreign.ValueLayout.ADDRESS;
import static java.lang.foreign.ValueLayout.JAVA_BYTE;
import static java.lang.foreign.ValueLayout.JAVA_INT;
import static java.lang.foreign.ValueLayout.JAVA_LONG;

import io.mirrorctl.core.block.HostNeeds;
import java.io.IOException;
import java.lang.foreign.Arena;
import java.lang.foreign.FunctionDescriptor;
import java.lang.foreign.Linker;
import java.lang.foreign.MemoryLayout;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.SymbolLookup;
import java.lang.invoke.MethodHandle;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.HexFormat;

/**
 * A session of libiscsi's initiator that sends any command. Unlike the library's tools and QEMU it
 * also uses paths on which the LUN is not ready.
 *
 * <p>It never reconnects. Threading: any thread, and one command at a time.
 */
@SuppressWarnings("restricted") // calling C is what this class is for
final class LibiscsiSession implements AutoCloseable {
  private static final String LIBRARY = "libiscsi.so.7";

  private static final int NORMAL_SESSION = 2;
  private static final int READS = 1;
  private static final int WRITES = 2;

  /** Statuses from here on are the library's own: the target has said nothing. */
  private static final int UNANSWERED = 0x0f000000;

  private static final int LATE = 0x0f000002;

  /** Of {@code struct scsi_task}. */
  private static final int TASK_BYTES = 160;

  private static final int RESIDUAL_KIND_AT = 32;
  private static final int RESIDUAL_AT = 40;
  private static final int UNDERFLOW = 1;
  private static final int SENSE_KEY_AT = 52;
  private static final int SENSE_CODE_AT = 56;

  private static final MemoryLayout DATA = MemoryLayout.structLayout(JAVA_LONG, ADDRESS);

  /** The library, once for all tests. */
  private static final class Library {
    private static final SymbolLookup SYMBOLS = SymbolLookup.libraryLookup(LIBRARY, Arena.global());

    private static final MethodHandle CREATE =
        link("iscsi_create_context", FunctionDescriptor.of(ADDRESS, ADDRESS));
    private static final MethodHandle DESTROY = ofContext("iscsi_destroy_context");
    private static final MethodHandle SET_TYPE = ofContext("iscsi_set_session_type", JAVA_INT);
    private static final MethodHandle SET_TARGET = ofContext("iscsi_set_targetname", ADDRESS);
    private static final MethodHandle SET_ISID =
        ofContext("iscsi_set_isid_random", JAVA_INT, JAVA_INT);
    private static final MethodHandle SET_TIMEOUT = ofContext("iscsi_set_timeout", JAVA_INT);
    private static final MethodHandle STAY_AWAY =
        link("iscsi_set_noautoreconnect", FunctionDescriptor.ofVoid(ADDRESS, JAVA_INT));
    private static final MethodHandle CONNECT = ofContext("iscsi_connect_sync", ADDRESS);
    private static final MethodHandle LOGIN = ofContext("iscsi_login_sync");
    private static final MethodHandle GET_ERROR =
        link("iscsi_get_error", FunctionDescriptor.of(ADDRESS, ADDRESS));
    private static final MethodHandle CREATE_TASK =
        link(
            "scsi_create_task",
            FunctionDescriptor.of(ADDRESS, JAVA_INT, ADDRESS, JAVA_INT, JAVA_INT));
    private static final MethodHandle ADD_IN =
        link(
            "scsi_task_add_data_in_buffer",
            FunctionDescriptor.of(JAVA_INT, ADDRESS, JAVA_INT, ADDRESS));
    private static final MethodHandle RUN =
        link(
            "iscsi_scsi_command_sync",
            FunctionDescriptor.of(ADDRESS, ADDRESS, JAVA_INT, ADDRESS, ADDRESS));
    private static final MethodHandle FREE_TASK =
        link("scsi_free_scsi_task", FunctionDescriptor.ofVoid(ADDRESS));

    private static MethodHandle link(String name, FunctionDescriptor shape) {
      return Linker.nativeLinker().downcallHandle(SYMBOLS.findOrThrow(name), shape);
    }

    /** A function of a session that returns a number. */
    private static MethodHandle ofContext(String name, MemoryLayout... more) {
      return link(name, FunctionDescriptor.of(JAVA_INT, ADDRESS).appendArgumentLayouts(more));
    }
  }

  /**
   * What a command was answered.
   *
   * @param status of SCSI, as {@link RawIscsi} names them
   * @param sense such as {@code 2/040b}; empty unless the status is CHECK CONDITION
   * @param data that came from the target
   */
  record Answer(int status, String sense, ByteBuffer data) {}

  private MemorySegment context;

  private LibiscsiSession(MemorySegment context) {
    this.context = context;
  }

  /**
   * Logs in, and sends nothing more.
   *
   * @param portal on this host, as nothing limits the time of connecting
   * @param isid tells sessions of one initiator apart
   * @param limit for the answer to a command, in whole seconds
   */
  static LibiscsiSession login(
      String portal, String target, String initiator, int isid, Duration limit) throws IOException {
    HostNeeds.requireLibrary(LIBRARY);
    try (Arena arena = Arena.ofConfined()) {
      var name = arena.allocateFrom(initiator);
      var session = new LibiscsiSession((MemorySegment) call(Library.CREATE, name));
      try {
        MemorySegment context = session.context;
        session.check(call(Library.SET_TYPE, context, NORMAL_SESSION));
        session.check(call(Library.SET_TARGET, context, arena.allocateFrom(target)));
        session.check(call(Library.SET_ISID, context, isid, 0));
        session.check(call(Library.SET_TIMEOUT, context, (int) limit.toSeconds()));
        Object _ = call(Library.STAY_AWAY, context, 1);
        session.check(call(Library.CONNECT, context, arena.allocateFrom(portal)));
        session.check(call(Library.LOGIN, context));
        return session;
      } catch (IOException | RuntimeException | Error e) {
        session.close();
        throw e;
      }
    }
  }

  private static Object call(MethodHandle function, Object... arguments) {
    try {
      return function.invokeWithArguments(arguments);
    } catch (RuntimeException | Error e) {
      throw e;
    } catch (Throwable e) {
      throw new AssertionError(e);
    }
  }

  private void check(Object result) throws IOException {
    if (!result.equals(0)) {
      throw new IOException(error());
    }
  }

  private String error() {
    var text = (MemorySegment) call(Library.GET_ERROR, context);
    return text.reinterpret(1024).getString(0);
  }

  /**
   * Has the target carry out any command.
   *
   * @param cdb in hexadecimal, with spaces where one likes
   * @param out what goes to the target
   * @param inLength how much comes from it at most; 0 if something goes to it
   * @throws IOException if it was not answered: the session is over, and nobody knows whether the
   *     command has taken effect
   */
  synchronized Answer command(int lun, String cdb, byte[] out, int inLength) throws IOException {
    if (context == null) {
      throw new IOException("the session is over");
    }
    byte[] bytes = HexFormat.of().parseHex(cdb.replace(" ", ""));
    try (Arena arena = Arena.ofConfined()) {
      int direction = out.length > 0 ? WRITES : inLength > 0 ? READS : 0;
      MemorySegment in = arena.allocate(Math.max(1, inLength));
      var task =
          (MemorySegment)
              call(
                  Library.CREATE_TASK,
                  bytes.length,
                  arena.allocateFrom(JAVA_BYTE, bytes),
                  direction,
                  Math.max(out.length, inLength));
      if (inLength > 0) {
        check(call(Library.ADD_IN, task, inLength, in));
      }
      MemorySegment data = arena.allocate(DATA);
      data.set(JAVA_LONG, 0, out.length);
      data.set(ADDRESS, Long.BYTES, arena.allocateFrom(JAVA_BYTE, out));
      var ended =
          (MemorySegment)
              call(Library.RUN, context, lun, task, out.length > 0 ? data : MemorySegment.NULL);
      return answer(ended, ByteBuffer.wrap(in.toArray(JAVA_BYTE)), inLength);
    }
  }

  private Answer answer(MemorySegment ended, ByteBuffer in, int inLength) throws IOException {
    if (ended.equals(MemorySegment.NULL)) {
      throw lost("the connection is lost");
    }
    MemorySegment task = ended.reinterpret(TASK_BYTES);
    int status = task.get(JAVA_INT, 0);
    String sense =
        "%x/%04x".formatted(task.get(JAVA_INT, SENSE_KEY_AT), task.get(JAVA_INT, SENSE_CODE_AT));
    boolean isLess = task.get(JAVA_INT, RESIDUAL_KIND_AT) == UNDERFLOW;
    long missing = isLess ? task.get(JAVA_LONG, RESIDUAL_AT) : 0;
    Object _ = call(Library.FREE_TASK, ended);
    if (status >= UNANSWERED) {
      throw lost(status == LATE ? "no answer in time" : "the connection is lost");
    }
    return new Answer(
        status,
        status == RawIscsi.CHECK_CONDITION ? sense : "",
        in.limit(status == RawIscsi.GOOD ? (int) (inLength - missing) : 0));
  }

  private IOException lost(String how) {
    var lost = new IOException(how, new IOException("libiscsi: " + error()));
    close();
    return lost;
  }

  /** Drops the connection without a logout, as a host that loses it. */
  @Override
  public synchronized void close() {
    if (context != null) {
      Object _ = call(Library.DESTROY, context);
      context = null;
    }
  }
}
