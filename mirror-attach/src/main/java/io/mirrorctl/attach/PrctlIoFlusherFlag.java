package io.mirrorctl.attach;

import static com.google.common.base.Strings.nullToEmpty;
import static java.util.Objects.requireNonNullElse;

import com.google.common.primitives.Ints;
import java.io.IOException;
import java.lang.foreign.AddressLayout;
import java.lang.foreign.Arena;
import java.lang.foreign.FunctionDescriptor;
import java.lang.foreign.Linker;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import java.lang.invoke.MethodHandle;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/**
 * Sets the {@code PR_SET_IO_FLUSHER} flag on threads; see {@code prctl(2)}. The flag is for threads
 * that handle the I/O of a local block device. When a flagged thread allocates memory, the kernel
 * does not make the thread wait for writeback. Waiting for writeback could deadlock, because the
 * writeback may depend on the waiting thread. The flag is inherited by new threads and processes,
 * and is preserved across {@code exec}. Setting the flag requires {@code CAP_SYS_RESOURCE}.
 */
public final class PrctlIoFlusherFlag {
  private static final int F_SETFD = 2;
  private static final int FD_CLOEXEC = 1;
  private static final int PR_SET_IO_FLUSHER = 57;
  private static final int PR_GET_IO_FLUSHER = 58;

  private PrctlIoFlusherFlag() {}

  /** Marks the current thread as an I/O flusher. Returns false if the kernel refuses. */
  static boolean markCurrentThread() {
    return prctl(PR_SET_IO_FLUSHER, 1) == 0;
  }

  /** Returns whether the current thread is marked as an I/O flusher. */
  private static boolean isCurrentThreadMarked() {
    return prctl(PR_GET_IO_FLUSHER, 0) == 1;
  }

  /**
   * Marks all threads of this process as I/O flushers. Because the JVM's own threads have already
   * started, the process re-executes itself with the same command line. Does nothing if the process
   * is already marked or if the kernel refuses to set the flag.
   */
  public static void markProcess() {
    if (!isCurrentThreadMarked() && markCurrentThread()) {
      try {
        reExecute();
      } catch (IOException e) {
        // Logging has not been set up yet.
        System.err.println("mirrorctl: note: this host may hang when memory is short: " + e);
      }
    }
  }

  /** Re-executes this process with the same command line. This method never returns normally. */
  static void reExecute() throws IOException {
    String program = Path.of("/proc/self/exe").toRealPath().toString();
    byte[] arguments = Files.readAllBytes(Path.of("/proc/self/cmdline"));
    closeSocketsOnExec();
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment text = arena.allocateFrom(ValueLayout.JAVA_BYTE, arguments);
      List<MemorySegment> pointers = new ArrayList<>();
      int start = 0;
      for (int i = 0; i < arguments.length; i++) {
        if (arguments[i] == 0) {
          pointers.add(text.asSlice(start));
          start = i + 1;
        }
      }
      // The list is terminated by a null pointer.
      MemorySegment list = arena.allocate(C.POINTER, pointers.size() + 1L);
      for (int i = 0; i < pointers.size(); i++) {
        list.setAtIndex(C.POINTER, i, pointers.get(i));
      }
      int _ = (int) C.EXECV.invokeExact(arena.allocateFrom(program), list);
    } catch (Throwable t) {
      throw new AssertionError("calling execv", t);
    }
    throw new IOException(program + " cannot be executed");
  }

  /**
   * Marks this process's sockets as close-on-exec, so that agents such as JMX can bind their ports
   * again after the re-execution. The standard streams stay open, as do the sockets that systemd
   * has passed to this process.
   */
  private static void closeSocketsOnExec() throws IOException {
    int first = 3 + requireNonNullElse(Ints.tryParse(nullToEmpty(System.getenv("LISTEN_FDS"))), 0);
    try (DirectoryStream<Path> open = Files.newDirectoryStream(Path.of("/proc/self/fd"))) {
      for (Path link : open) {
        int descriptor = Integer.parseInt(link.getFileName().toString());
        try {
          if (descriptor >= first
              && Files.readSymbolicLink(link).toString().startsWith("socket:")) {
            closeOnExec(descriptor);
          }
        } catch (NoSuchFileException e) {
          // Another thread has closed the descriptor.
        }
      }
    }
  }

  private static void closeOnExec(int descriptor) {
    try {
      int _ = (int) C.FCNTL.invokeExact(descriptor, F_SETFD, FD_CLOEXEC);
    } catch (Throwable t) {
      throw new AssertionError("calling fcntl", t);
    }
  }

  private static int prctl(int option, long value) {
    try {
      return (int) C.PRCTL.invokeExact(option, value, 0L, 0L, 0L);
    } catch (Throwable t) {
      throw new AssertionError("calling prctl", t);
    }
  }

  @SuppressWarnings("restricted") // This class calls C functions.
  private static final class C {
    static final AddressLayout POINTER = ValueLayout.ADDRESS;
    private static final ValueLayout.OfInt INT = ValueLayout.JAVA_INT;
    private static final ValueLayout.OfLong LONG = ValueLayout.JAVA_LONG;
    static final MethodHandle PRCTL =
        downcall(
            "prctl",
            FunctionDescriptor.of(INT, INT, LONG, LONG, LONG, LONG),
            Linker.Option.firstVariadicArg(1));
    static final MethodHandle FCNTL =
        downcall(
            "fcntl", FunctionDescriptor.of(INT, INT, INT, INT), Linker.Option.firstVariadicArg(2));
    static final MethodHandle EXECV =
        downcall("execv", FunctionDescriptor.of(INT, POINTER, POINTER));

    private static MethodHandle downcall(
        String name, FunctionDescriptor type, Linker.Option... options) {
      Linker linker = Linker.nativeLinker();
      return linker.downcallHandle(linker.defaultLookup().findOrThrow(name), type, options);
    }
  }
}
