package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.output.ByteProgressDisplay;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.copy.ImageSink;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.VolumeCopy;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** Shows the progress of a clone, an import or an export, once its size is known. */
final class CopyProgress implements AutoCloseable {
  private final Console console;
  private final String task;
  private @Nullable ByteProgressDisplay display;
  private long totalBytes;

  CopyProgress(Console console, String task) {
    this.console = console;
    this.task = task;
  }

  void update(VolumeCopy.Progress progress) {
    if (display == null) {
      totalBytes = progress.totalBytes();
      display = console.progress(task, totalBytes, Env.system());
    }
    display.update(Math.min(progress.doneBytes(), totalBytes));
  }

  /** Returns a sink that counts what it passes on. The first {@link #update} must precede it. */
  ImageSink following(ImageSink sink) {
    return (offset, data) -> {
      long end = offset + data.remaining();
      sink.accept(offset, data);
      update(new VolumeCopy.Progress(end, totalBytes));
    };
  }

  /** Names the copies of a snapshot whose faults another copy has made up for. */
  static void noteFaults(Console console, List<String> faults) {
    for (String fault : faults) {
      console.note(
          "%s; the result is correct, because another copy was used, but check that pool and take a new snapshot",
          fault);
    }
  }

  @Override
  public void close() {
    endLine();
  }

  /** Ends the display, so that other output can follow. */
  void endLine() {
    if (display != null) {
      display.close();
      display = null;
    }
  }
}
