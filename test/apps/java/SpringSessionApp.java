import module java.base;
import org.springframework.context.annotation.*;
import org.springframework.context.event.EventListener;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.session.*;
import org.springframework.session.data.redis.config.annotation.web.http.EnableRedisIndexedHttpSession;
import org.springframework.session.events.AbstractSessionEvent;

/**
 * Two servers share sessions through Spring Session's indexed repository. It turns keyspace notifications on by CONFIG SET
 * at its start, and learns from them that a session was deleted or has expired.
 */
public class SpringSessionApp {
  @Configuration(proxyBeanMethods = false)
  @EnableRedisIndexedHttpSession
  public static class Settings {
    final Set<String> events = ConcurrentHashMap.newKeySet();

    @Bean
    LettuceConnectionFactory connectionFactory() {
      return new LettuceConnectionFactory(LettuceConnectionFactory.createRedisConfiguration(Halves.URL));
    }

    @EventListener
    public void hear(AbstractSessionEvent event) {
      events.add(event.getClass().getSimpleName() + " " + event.getSessionId());
    }
  }

  record Server(FindByIndexNameSessionRepository<Session> sessions, Set<String> events) {
    @SuppressWarnings("unchecked")
    static Server start() {
      var context = new AnnotationConfigApplicationContext(Settings.class);
      return new Server(context.getBean(FindByIndexNameSessionRepository.class), context.getBean(Settings.class).events);
    }

    String logIn(String user, int seconds) {
      Session session = sessions.createSession();
      session.setAttribute(FindByIndexNameSessionRepository.PRINCIPAL_NAME_INDEX_NAME, user);
      session.setAttribute("cart", "3 books");
      session.setMaxInactiveInterval(Duration.ofSeconds(seconds));
      sessions.save(session);
      return session.getId();
    }

    void awaitEvent(String kind, String id) throws Exception {
      Halves.until(kind, () -> events.contains(kind + " " + id));
    }
  }

  static void visit(Server one, Server other, String user) throws Exception {
    String id = one.logIn(user, 1800);
    other.awaitEvent("SessionCreatedEvent", id);
    Session session = other.sessions.findById(id);
    Halves.expect(session.getAttribute("cart"), "3 books");
    String renamed = session.changeSessionId();
    other.sessions.save(session);
    Halves.expect(one.sessions.findByPrincipalName(user).keySet(), Set.of(renamed));
    one.sessions.deleteById(renamed);
    other.awaitEvent("SessionDeletedEvent", renamed);
    Halves.expect(other.sessions.findById(renamed), null);

    String brief = other.logIn(user, 1);
    one.awaitEvent("SessionExpiredEvent", brief);
    other.awaitEvent("SessionExpiredEvent", brief);
  }

  static void main() throws Exception {
    Halves.exitOnFailure();
    Server one = Server.start();
    Server other = Server.start();
    visit(one, other, "alice");
    String kept = one.logIn("bob", 1800);

    Session changed = one.sessions.findById(kept);
    changed.setAttribute("note", "in-flight");
    Halves.writeThroughKill(
        () -> one.sessions.save(changed), () -> one.sessions.findById(kept).getAttribute("note") == null ? 0L : 1L);

    Halves.expect(other.sessions.findById(kept).getAttribute("cart"), "3 books");
    // Events are lost until both servers have subscribed again.
    var probes = new java.util.ArrayList<String>();
    Halves.until("both servers to hear events", () -> {
      probes.add("SessionCreatedEvent " + one.logIn("probe", 1800));
      return probes.stream().anyMatch(event -> one.events.contains(event) && other.events.contains(event));
    });
    visit(other, one, "carol");
    System.exit(0);
  }
}
