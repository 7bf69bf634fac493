package io.mirrorctl.attach.worker;

import static java.util.Objects.requireNonNull;

import com.google.common.collect.ImmutableMap;
import java.io.Closeable;
import java.io.IOException;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/**
 * The open files from which a worker continues to serve a device. The device survives for as long
 * as any process has all of them open. Each descriptor has a name, under which it is passed to
 * other processes.
 */
public final class DeviceDescriptors implements Closeable {
  private static final String KERNEL = "kernel";
  private static final String LOG = "log";
  private static final String PIPE = "pipe";

  private final ImmutableMap<String, NativeFileDescriptor> byName;

  private DeviceDescriptors(Map<String, NativeFileDescriptor> byName) {
    this.byName = ImmutableMap.copyOf(byName);
  }

  /**
   * Takes ownership of the descriptors of a new device, and adds the request pipe that FUSE needs
   * (see {@link FusePipes}).
   *
   * @param kernel the descriptor on which the kernel sends requests
   * @param log the {@link RequestLog}
   * @param fuse whether the kernel speaks FUSE rather than NBD
   */
  public static DeviceDescriptors create(
      NativeFileDescriptor kernel, NativeFileDescriptor log, boolean fuse) {
    if (fuse) {
      try {
        return new DeviceDescriptors(
            ImmutableMap.of(KERNEL, kernel, LOG, log, PIPE, FusePipes.createRequestPipe()));
      } catch (IOException e) {
        System.getLogger(DeviceDescriptors.class.getName())
            .log(
                System.Logger.Level.WARNING,
                "killing the worker may cause an I/O error, because the device has no pipe: {0}",
                e.getMessage());
      }
    }
    return of(kernel, log);
  }

  static DeviceDescriptors of(NativeFileDescriptor kernel, NativeFileDescriptor log) {
    return new DeviceDescriptors(ImmutableMap.of(KERNEL, kernel, LOG, log));
  }

  /**
   * Takes ownership of descriptors that another process has passed with the names from {@link
   * #byName}.
   *
   * @throws IOException if a descriptor is missing; the caller then still owns the others
   */
  public static DeviceDescriptors of(Map<String, NativeFileDescriptor> byName) throws IOException {
    if (!byName.containsKey(KERNEL) || !byName.containsKey(LOG)) {
      throw new IOException("the device lacks a descriptor; it has only " + byName.keySet());
    }
    return new DeviceDescriptors(byName);
  }

  /** Returns the number of descriptors with which a device survives a kill without an error. */
  public static int count(boolean fuse) {
    return fuse ? 3 : 2;
  }

  /** Returns all descriptors, which remain owned by this object. */
  public ImmutableMap<String, NativeFileDescriptor> byName() {
    return byName;
  }

  NativeFileDescriptor kernel() {
    return requireNonNull(byName.get(KERNEL));
  }

  NativeFileDescriptor log() {
    return requireNonNull(byName.get(LOG));
  }

  /** Returns new pipes, which the caller must close, or null if the device does not use pipes. */
  @Nullable FusePipes openPipes() throws IOException {
    NativeFileDescriptor requests = byName.get(PIPE);
    return requests == null ? null : new FusePipes(kernel(), requests);
  }

  /**
   * Ends the connection of an NBD device for all processes that have its socket open, which fails
   * its requests. Nothing else interrupts the kernel while it sends a request that no worker reads;
   * even a disconnect waits for that. The descriptor of a FUSE device is no socket, and is not
   * affected.
   */
  public void shutDownSocket() {
    int _ = LibcFunction.SHUTDOWN.call(kernel().descriptor(), UnixSocket.SHUT_RDWR, 0);
  }

  /** Closes the descriptors. This method must be called only once. */
  @Override
  public void close() {
    byName.values().forEach(NativeFileDescriptor::close);
  }
}
