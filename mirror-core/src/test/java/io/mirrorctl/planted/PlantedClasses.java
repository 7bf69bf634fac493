package io.mirrorctl.planted;

import static com.google.common.base.Preconditions.checkState;

import com.google.common.base.Suppliers;
import io.mirrorctl.tiers.Shard;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.StringWriter;
import java.io.UncheckedIOException;
import java.lang.reflect.Method;
import java.net.URI;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BiFunction;
import java.util.function.Supplier;
import javax.tools.FileObject;
import javax.tools.ForwardingJavaFileManager;
import javax.tools.JavaCompiler;
import javax.tools.JavaFileManager;
import javax.tools.JavaFileObject;
import javax.tools.SimpleJavaFileObject;
import javax.tools.ToolProvider;
import org.junit.platform.commons.support.HierarchyTraversalMode;
import org.junit.platform.commons.support.ReflectionSupport;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.discovery.MethodSelector;
import org.junit.platform.launcher.core.LauncherConfig;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;

/** A class loader with its own copy of the product and the tests, in which a bug is planted. */
public final class PlantedClasses extends ClassLoader {
  private static final String PRODUCT = "io.mirrorctl.";

  /**
   * Each copy of the product keeps its Linux AIO context until the JVM exits. At the usual size, a
   * few dozen copies would use up the capacity of the whole host.
   */
  private static final PlantedBug SMALL_AIO_CONTEXT =
      PlantedBug.of(
          "a small AIO context",
          "core/block/AioEngine",
          "MAX_REQUESTS = 2048",
          "MAX_REQUESTS = 128");

  private static final Supplier<Map<String, byte[]>> SMALL_AIO_ENGINE =
      Suppliers.memoize(() -> {
        try {
          return compile(SMALL_AIO_CONTEXT);
        } catch (IOException e) {
          throw new UncheckedIOException(e);
        }
      });

  private static final JavaCompiler COMPILER = ToolProvider.getSystemJavaCompiler();

  /** All compilations share this, because a new one would index every jar again. */
  private static final JavaFileManager FILES = COMPILER.getStandardFileManager(null, null, null);

  /** The unchanged class files that earlier copies have read. */
  private static final Map<String, byte[]> CLASS_FILES = new ConcurrentHashMap<>();

  private final Map<String, byte[]> planted;

  private static final class Source extends SimpleJavaFileObject {
    private final String text;

    Source(String file, String text) {
      super(URI.create("memory:///" + file + ".java"), Kind.SOURCE);
      this.text = text;
    }

    @Override
    public CharSequence getCharContent(boolean ignoreEncodingErrors) {
      return text;
    }
  }

  public PlantedClasses(PlantedBug bug) throws IOException {
    super(PlantedClasses.class.getClassLoader());
    planted = new HashMap<>(SMALL_AIO_ENGINE.get());
    planted.putAll(compile(bug));
  }

  /** Returns an instance of the simulation that runs the faulty classes. */
  public BiFunction<String, Long, String> simulation(
      Class<? extends BiFunction<String, Long, String>> kind) throws ReflectiveOperationException {
    @SuppressWarnings("unchecked")
    var simulation =
        (BiFunction<String, Long, String>)
            loadClass(kind.getName()).getDeclaredConstructor().newInstance();
    return simulation;
  }

  /** Selects {@code package.Class#method} among the classes of this loader. */
  static MethodSelector select(ClassLoader loader, String test) throws ClassNotFoundException {
    int hash = test.indexOf('#');
    Class<?> type = loader.loadClass(PRODUCT + test.substring(0, hash));
    List<Method> methods =
        ReflectionSupport.findMethods(
            type,
            candidate -> candidate.getName().equals(test.substring(hash + 1)),
            HierarchyTraversalMode.TOP_DOWN);
    checkState(methods.size() == 1, "%s matches %s methods", test, methods.size());
    return DiscoverySelectors.selectMethod(type, methods.getFirst());
  }

  /** Runs {@code package.Class#method} with the bug, and returns what it throws. */
  List<String> failuresOf(String test) throws ClassNotFoundException {
    var request =
        LauncherDiscoveryRequestBuilder.request()
            .selectors(select(this, test))
            .configurationParameter(Shard.REPETITIONS, Shard.EVERYTHING) // It may be a repetition.
            .build();
    var results = new SummaryGeneratingListener();
    // The CPU time belongs to the test that plants the bug, so no listener may record it again.
    LauncherFactory.create(
            LauncherConfig.builder().enableTestExecutionListenerAutoRegistration(false).build())
        .execute(request, results);
    checkState(results.getSummary().getTestsStartedCount() > 0, "%s did not run", test);
    return results.getSummary().getFailures().stream()
        .map(failure -> failure.getException().toString())
        .toList();
  }

  private static synchronized Map<String, byte[]> compile(PlantedBug bug) throws IOException {
    Map<String, ByteArrayOutputStream> classes = new HashMap<>();
    var files =
        new ForwardingJavaFileManager<JavaFileManager>(FILES) {
          @Override
          public JavaFileObject getJavaFileForOutput(
              Location location, String name, JavaFileObject.Kind kind, FileObject sibling) {
            return new SimpleJavaFileObject(URI.create("memory:///" + name), kind) {
              @Override
              public OutputStream openOutputStream() {
                return classes.computeIfAbsent(name, _ -> new ByteArrayOutputStream());
              }
            };
          }
        };
    List<JavaFileObject> sources = new ArrayList<>();
    for (String file : bug.files()) {
      sources.add(new Source(file, bug.source(file)));
    }
    var messages = new StringWriter();
    boolean compiled =
        COMPILER
            .getTask(messages, files, null, List.of("-nowarn", "-proc:none"), null, sources)
            .call();
    checkState(compiled, "%s: %s", bug.name(), messages);
    Map<String, byte[]> result = new HashMap<>();
    classes.forEach((name, bytes) -> result.put(name, bytes.toByteArray()));
    return result;
  }

  @Override
  protected Class<?> loadClass(String name, boolean resolve) throws ClassNotFoundException {
    if (!name.startsWith(PRODUCT)) {
      return super.loadClass(name, resolve);
    }
    synchronized (getClassLoadingLock(name)) {
      Class<?> loaded = findLoadedClass(name);
      return loaded != null ? loaded : define(name);
    }
  }

  private Class<?> define(String name) throws ClassNotFoundException {
    byte[] bytes = planted.getOrDefault(name, CLASS_FILES.get(name));
    if (bytes == null) {
      try (InputStream from = getResourceAsStream(name.replace('.', '/') + ".class")) {
        if (from == null) {
          throw new ClassNotFoundException(name);
        }
        bytes = from.readAllBytes();
        CLASS_FILES.put(name, bytes);
      } catch (IOException e) {
        throw new ClassNotFoundException(name, e);
      }
    }
    return defineClass(name, bytes, 0, bytes.length);
  }
}
