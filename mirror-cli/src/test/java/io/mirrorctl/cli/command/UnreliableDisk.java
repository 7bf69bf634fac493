package io.mirrorctl.cli.command;

import com.google.common.reflect.Reflection;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.Set;
import java.util.concurrent.CompletableFuture;

/** A file behind an NBD server whose requests can be made to hang or fail. */
final class UnreliableDisk implements AutoCloseable {
  private final FileDevice file;
  private final NbdServer server;
  private final Path socket;
  private volatile CompletableFuture<Void> gate = CompletableFuture.completedFuture(null);
  private volatile boolean failing;
  private volatile long unreadableOffset = -1;

  UnreliableDisk(Path path) throws IOException {
    file = FileDevice.open(path, new DeviceAccess.Exclusive());
    socket = Path.of(path + ".sock");
    var exports = new NbdExports();
    exports.add(
        "d",
        Reflection.newProxy(BlockDevice.class, (_, method, arguments) -> invoke(method, arguments)),
        "disk");
    server = NbdServer.start(NbdServerConfig.on(new Endpoint.Unix(socket)), exports, Env.system());
  }

  private Object invoke(Method method, Object[] arguments) throws Throwable {
    if (method.getName().startsWith("start")) {
      return false;
    }
    if (Set.of("read", "write", "flush").contains(method.getName())) {
      gate.join();
      if (failing) {
        throw new DeviceException(IoFailure.MEDIUM, "injected error");
      }
      if (method.getName().equals("read")
          && unreadableOffset >= (long) arguments[0]
          && unreadableOffset < (long) arguments[0] + ((ByteBuffer) arguments[1]).remaining()) {
        throw new DeviceException(IoFailure.MEDIUM, "injected bad sector");
      }
    }
    try {
      return method.invoke(file, arguments);
    } catch (InvocationTargetException e) {
      throw e.getCause();
    }
  }

  void hang() {
    gate = new CompletableFuture<>();
  }

  void failRequests() {
    failing = true;
  }

  /** Fails every read that includes the byte at the given offset. */
  void failReadsAt(long offset) {
    unreadableOffset = offset;
  }

  void recover() {
    failing = false;
    gate.complete(null);
  }

  /** Returns the URL. */
  @Override
  public String toString() {
    return "nbd+unix:///d?socket=" + socket;
  }

  @Override
  public void close() throws IOException {
    recover();
    try (file) {
      server.close();
    }
  }
}
