package io.mirrorctl.cli;

import java.lang.foreign.FunctionDescriptor;
import java.lang.foreign.Linker;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.SymbolLookup;
import java.lang.foreign.ValueLayout;

/**
 * A signal handler that gives the process a distinct exit status when it runs out of memory. No
 * Java code is reliable after memory has run out. The JVM itself can exit when memory runs out, but
 * with status 3, which mirrorctl uses for a different condition. The launcher script therefore
 * makes the JVM send a signal to itself when memory runs out. The signal handler is the C function
 * {@code _exit}, which uses the signal number as the exit status.
 */
final class OutOfMemoryExitHandler {
  /**
   * The system property that contains the signal number, if the launcher has configured a signal.
   */
  private static final String SIGNAL_PROPERTY = "mirrorctl.memory-signal";

  private OutOfMemoryExitHandler() {}

  @SuppressWarnings("restricted") // The purpose of this class is to call a C function.
  static void install() {
    Integer signal = Integer.getInteger(SIGNAL_PROPERTY);
    if (signal == null) {
      return;
    }
    Linker linker = Linker.nativeLinker();
    SymbolLookup library = linker.defaultLookup();
    var handle =
        linker.downcallHandle(
            library.find("signal").orElseThrow(),
            FunctionDescriptor.of(ValueLayout.ADDRESS, ValueLayout.JAVA_INT, ValueLayout.ADDRESS));
    try {
      var _ = (MemorySegment) handle.invokeExact((int) signal, library.find("_exit").orElseThrow());
    } catch (Throwable t) {
      throw new AssertionError("calling signal", t);
    }
  }
}
