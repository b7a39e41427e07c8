import type { Route } from '../../http/routes/route.ts';
import { homeRoutes } from './http/home-routes.ts';
import { siteJoinRoutes } from './http/join-routes.ts';
import { siteRoutes } from './http/site-routes.ts';
import { sites } from './module.ts';

export const sitesRoutes: readonly Route[] = [...siteRoutes, ...siteJoinRoutes, ...homeRoutes].map((route) => ({
  ...route,
  tag: sites.title,
}));
