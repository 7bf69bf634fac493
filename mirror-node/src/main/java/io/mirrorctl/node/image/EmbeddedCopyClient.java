package io.mirrorctl.node.image;

import io.mirrorctl.core.copy.ImageSink;
import io.mirrorctl.core.copy.ImageSource;
import io.mirrorctl.node.daemon.control.ControlServer;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;

/**
 * The client of a copy in the node's own process. An interrupt of its thread cancels the copy, as
 * the end of a connection does.
 *
 * @param source the image of an import
 * @param target the receiver of an export
 */
public record EmbeddedCopyClient(ImageSource source, ImageSink target)
    implements ControlServer.Listener {
  /** The client of a clone, which transfers no image. */
  public static final EmbeddedCopyClient CLONE =
      new EmbeddedCopyClient(NO_OP::receiveImage, NO_OP::sendPiece);

  public static EmbeddedCopyClient importing(ImageSource source) {
    return new EmbeddedCopyClient(source, CLONE.target);
  }

  public static EmbeddedCopyClient exporting(ImageSink target) {
    return new EmbeddedCopyClient(CLONE.source, target);
  }

  @Override
  public void progress(Object value) throws IOException {
    heartbeat();
  }

  @Override
  public void heartbeat() throws IOException {
    if (Thread.currentThread().isInterrupted()) {
      throw new InterruptedIOException("the copy was interrupted");
    }
  }

  @Override
  public void sendPiece(long offset, ByteBuffer data) throws IOException {
    heartbeat();
    target.accept(offset, data);
  }

  @Override
  public void receiveImage(ImageSink sink) throws IOException {
    source.transferTo(sink);
  }
}
