package io.mirrorctl.cli;

import com.google.common.collect.ImmutableSet;
import com.google.common.collect.Iterables;
import com.google.common.graph.Traverser;
import java.io.UncheckedIOException;
import java.nio.channels.CancelledKeyException;
import java.nio.channels.ClosedSelectorException;
import java.nio.channels.UnresolvedAddressException;
import java.nio.file.DirectoryIteratorException;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletionException;
import java.util.concurrent.RejectedExecutionException;
import java.util.stream.Stream;

/**
 * Distinguishes the faults of disks, networks and peers from defects, whose stack traces somebody
 * needs. Checked exceptions are faults, and unchecked ones are defects unless they are listed here.
 */
final class ExpectedFaults {
  /** The unchecked exceptions that report an unknown host, or work that met a shutdown. */
  private static final ImmutableSet<Class<?>> UNCHECKED_FAULTS =
      ImmutableSet.of(
          UnresolvedAddressException.class,
          CancelledKeyException.class,
          ClosedSelectorException.class,
          CancellationException.class,
          RejectedExecutionException.class);

  /** The unchecked exceptions that only carry their cause. */
  private static final ImmutableSet<String> WRAPPERS =
      ImmutableSet.of(
          RuntimeException.class.getName(),
          UncheckedIOException.class.getName(),
          DirectoryIteratorException.class.getName(),
          CompletionException.class.getName(),
          "io.netty.channel.ChannelException",
          "io.netty.handler.codec.DecoderException",
          "io.netty.handler.codec.EncoderException");

  private ExpectedFaults() {}

  /** Returns whether neither an exception nor any of its causes and suppressed ones is a defect. */
  static boolean includes(Throwable thrown) {
    return Iterables.all(
        Traverser.forGraph(ExpectedFaults::related).breadthFirst(thrown), ExpectedFaults::isFault);
  }

  private static List<Throwable> related(Throwable thrown) {
    return Stream.concat(
            Stream.ofNullable(thrown.getCause()), Arrays.stream(thrown.getSuppressed()))
        .toList();
  }

  private static boolean isFault(Throwable thrown) {
    return switch (thrown) {
      case Error _, ReflectiveOperationException _ -> false;
      case RuntimeException e ->
          UNCHECKED_FAULTS.contains(e.getClass())
              || (e.getCause() != null && WRAPPERS.contains(e.getClass().getName()));
      default -> true;
    };
  }
}
