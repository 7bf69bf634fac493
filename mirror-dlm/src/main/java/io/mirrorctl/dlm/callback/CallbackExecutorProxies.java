package io.mirrorctl.dlm.callback;

import static java.util.Objects.requireNonNull;

import com.google.common.base.Throwables;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Executor;
import org.jspecify.annotations.Nullable;

/**
 * Creates proxies that route the callbacks of an interface through a {@link CallbackExecutor}. A
 * proxy covers every method of the interface, including methods that are added later.
 */
public final class CallbackExecutorProxies {
  private CallbackExecutorProxies() {}

  /**
   * Wraps a service of the lock manager. The futures that the wrapper returns complete on the
   * {@link CallbackExecutor}. Tasks that callers pass to the service run on that executor too.
   */
  public static <T> T service(Class<T> type, T service, CallbackExecutor callbacks) {
    return proxy(
        type,
        (_, method, arguments) -> {
          if (arguments != null && arguments[0] instanceof Runnable task) {
            arguments[0] = (Runnable) () -> callbacks.execute(task);
          }
          Object result = call(service, method, arguments);
          return result instanceof CompletableFuture<?> future ? callbacks.relay(future) : result;
        });
  }

  /**
   * Wraps an application's listener. If a listener method returns void or a {@link
   * CompletionStage}, the wrapper runs the method on the executor. The wrapper calls all other
   * methods directly, because they only return constant properties of the listener.
   */
  public static <T> T listener(Class<T> type, T listener, Executor callbacks) {
    return proxy(
        type,
        (_, method, arguments) -> {
          if (method.getReturnType() == void.class) {
            callbacks.execute(() -> call(listener, method, arguments));
            return null;
          }
          if (CompletionStage.class.isAssignableFrom(method.getReturnType())) {
            return CompletableFuture.supplyAsync(() -> call(listener, method, arguments), callbacks)
                .thenCompose(stage -> (CompletionStage<?>) stage);
          }
          return call(listener, method, arguments);
        });
  }

  private static <T> T proxy(Class<T> type, InvocationHandler handler) {
    InvocationHandler withIdentity =
        (self, method, arguments) ->
            method.getName().equals("equals")
                ? isSame(self, arguments[0])
                : handler.invoke(self, method, arguments);
    return type.cast(
        Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, withIdentity));
  }

  @SuppressWarnings("ReferenceEquality") // A proxy is equal only to itself.
  private static boolean isSame(Object proxy, @Nullable Object other) {
    return proxy == other;
  }

  private static @Nullable Object call(Object target, Method method, Object[] arguments) {
    try {
      return method.invoke(target, arguments);
    } catch (InvocationTargetException e) {
      Throwables.throwIfUnchecked(requireNonNull(e.getCause()));
      throw new CompletionException(e.getCause());
    } catch (IllegalAccessException e) {
      throw new IllegalStateException(method + " is not public", e);
    }
  }
}
