package io.mirrorctl.nbd;

import static java.lang.foreign.ValueLayout.ADDRESS;
import static java.lang.foreign.ValueLayout.JAVA_INT;

import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.env.Env;
import java.io.Closeable;
import java.io.IOException;
import java.lang.foreign.Arena;
import java.lang.foreign.FunctionDescriptor;
import java.lang.foreign.Linker;
import java.lang.foreign.SymbolLookup;
import java.lang.invoke.MethodHandle;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.FutureTask;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.atomic.AtomicInteger;

/** A separate network namespace that acts as another host, connected by a link that can be cut. */
@SuppressWarnings("restricted") // A thread can enter the namespace only by calling a C function.
public final class OtherHost implements Closeable {
  private static final AtomicInteger COUNT = new AtomicInteger();
  private static final int CLONE_NEWNET = 0x40000000;

  private final String name;
  private final String cable;
  private final String net;
  private boolean routeRemoved;

  private OtherHost(int number) {
    long process = ProcessHandle.current().pid();
    this.name = "mirrorctl-%d-%d".formatted(process, number);
    this.cable = "mc%d-%d".formatted(process, number);
    this.net = "10.%d.%d.".formatted(200 + number % 50, process % 250);
  }

  public static OtherHost start(String... programs) throws Exception {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("ip");
    HostPrerequisites.requirePrograms(programs);
    var host = new OtherHost(COUNT.incrementAndGet());
    HostProgram.run("ip", "netns", "add", host.name);
    HostProgram.run(
        "ip", "link", "add", host.cable, "type", "veth", "peer", "eth0", "netns", host.name);
    HostProgram.run("ip", "addr", "add", host.localAddress() + "/24", "dev", host.cable);
    HostProgram.run("ip", "link", "set", host.cable, "up");
    HostProgram.run(
        "ip", "-n", host.name, "addr", "add", host.remoteAddress() + "/24", "dev", "eth0");
    host.plugIn();
    return host;
  }

  /** Returns the address at which the other host reaches this process. */
  public String localAddress() {
    return net + "1";
  }

  /** Returns the address of the other host. */
  public String remoteAddress() {
    return net + "2";
  }

  public void unplug() throws Exception {
    HostProgram.run("ip", "-n", name, "link", "set", "eth0", "down");
  }

  public void plugIn() throws Exception {
    HostProgram.run("ip", "-n", name, "link", "set", "eth0", "up");
  }

  /** Makes this process's route to the other host unusable, so that no packet is even sent. */
  public void removeRoute() throws Exception {
    HostProgram.run("ip", "route", "add", "unreachable", remoteAddress());
    routeRemoved = true;
  }

  public void restoreRoute() throws Exception {
    if (routeRemoved) {
      HostProgram.run("ip", "route", "del", "unreachable", remoteAddress());
      routeRemoved = false;
    }
  }

  /** Returns a program that will run on the other host. */
  public ProcessBuilder program(String... command) {
    var builder = new ProcessBuilder("ip", "netns", "exec", name);
    builder.command().addAll(List.of(command));
    return builder;
  }

  /** A task that runs on the other host. */
  public interface Task<T> {
    T run(Env env) throws Exception;
  }

  /**
   * Runs a task on a thread of this process whose sockets are in the other host's network. Threads
   * that the task starts stay in that network permanently, so the task must take them from its own
   * {@link Env}, not from pools that other tests use.
   */
  public <T> T call(Task<T> task) throws Exception {
    ThreadFactory threads = Thread.ofPlatform().name(name + "-", 0).daemon(true).factory();
    Env system = Env.system();
    var own =
        new Env(
            system.ticker(),
            system.wallClock(),
            system.random(),
            Executors.newCachedThreadPool(threads),
            Executors.newSingleThreadScheduledExecutor(threads));
    var inside =
        new FutureTask<T>(() -> {
          enter();
          return task.run(own);
        });
    Thread.ofPlatform().start(inside);
    try {
      return inside.get();
    } catch (ExecutionException e) {
      throw new IOException(e.getCause());
    }
  }

  /**
   * Moves the calling thread into the other host's network, for all sockets that it opens from now
   * on.
   */
  private void enter() throws IOException {
    Linker linker = Linker.nativeLinker();
    SymbolLookup library = linker.defaultLookup();
    MethodHandle open =
        linker.downcallHandle(
            library.findOrThrow("open"),
            FunctionDescriptor.of(JAVA_INT, ADDRESS, JAVA_INT),
            Linker.Option.firstVariadicArg(2));
    MethodHandle setns =
        linker.downcallHandle(
            library.findOrThrow("setns"), FunctionDescriptor.of(JAVA_INT, JAVA_INT, JAVA_INT));
    MethodHandle close =
        linker.downcallHandle(
            library.findOrThrow("close"), FunctionDescriptor.of(JAVA_INT, JAVA_INT));
    try (Arena arena = Arena.ofConfined()) {
      int file = (int) open.invokeExact(arena.allocateFrom("/run/netns/" + name), 0);
      int result = (int) setns.invokeExact(file, CLONE_NEWNET);
      int _ = (int) close.invokeExact(file);
      if (result != 0) {
        throw new IOException("there is no way into " + name);
      }
    } catch (IOException | RuntimeException | Error e) {
      throw e;
    } catch (Throwable e) {
      throw new IllegalStateException(e);
    }
  }

  @Override
  public void close() throws IOException {
    try {
      restoreRoute();
      HostProgram.run("ip", "link", "del", cable);
      HostProgram.run("ip", "netns", "del", name);
    } catch (IOException | RuntimeException e) {
      throw e;
    } catch (Exception e) {
      throw new IOException(e);
    }
  }
}
